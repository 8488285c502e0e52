// The flags of `kvstore`: the node settings, plus a few options of the process itself.
#pragma once

#include <CLI/App.hpp>
#include <string>
#include <vector>

#include "kvstore/cli_options.hpp"

namespace kvcluster::kvstore {

// Declares every flag with its help text, default and bounds. Parsing fills in `options`. The lists
// of --peers are stored unparsed in `peers` (see peer_list.hpp).
// Requires: `peers` and `options` outlive `app`.
void declare_flags(CLI::App& app, std::vector<std::string>& peers, CliOptions& options);

}  // namespace kvcluster::kvstore
