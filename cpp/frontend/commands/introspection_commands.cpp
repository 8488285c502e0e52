// COMMAND, INFO, MEMORY STATS, MODULE and TIME.
#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "frontend/commands/command_docs.hpp"
#include "frontend/commands/local_commands.hpp"
#include "frontend/commands/transaction_commands.hpp"
#include "frontend/local_limits.hpp"
#include "frontend/reports/info_text.hpp"
#include "frontend/reports/memory_report.hpp"
#include "kv/glob.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

// `filter` is empty, or consists of FILTERBY, a filter type and a value.
Reply command_list(Args filter, kv::Meter& meter) {
  const auto filters_by = [&](BytesView kind) {
    return filter.size() == 3 && equals_ignoring_case(filter[0], "filterby") &&
           equals_ignoring_case(filter[1], kind);
  };
  if (!filter.empty() && !filters_by("module") && !filters_by("aclcat") && !filters_by("pattern"))
    return Reply::error("ERR syntax error");
  const Bytes value = filter.empty() ? Bytes() : kv::lower_case(filter[2]);
  std::vector<Reply> names;
  for (const kv::Command* command : all_commands()) {
    std::vector<Bytes> subcommand_names = kv::subcommands(*command);
    subcommand_names.emplace_back();  // the command itself
    for (const Bytes& subcommand : subcommand_names) {
      const Bytes name = full_name(*command, subcommand);
      const auto matches_category = [&](BytesView category) { return category.substr(1) == value; };
      if (filter.empty() ||
          (filters_by("aclcat") &&
           std::ranges::any_of(categories(*command, subcommand), matches_category)) ||
          (filters_by("pattern") && kv::glob_matches(value, name, meter))) {
        names.push_back(Reply::bulk(name));
      }
    }
  }
  return Reply::array(std::move(names));
}

constexpr kv::Subcommand kCommandSubcommands[] = {
    {"count", "", "Return the number of commands."},
    {"docs", "[<command> ...]", "Return the summaries and arguments of commands."},
    {"getkeys", "<command> [<arg> ...]", "Return the keys of a command."},
    {"getkeysandflags", "<command> [<arg> ...]",
     "Return the keys of a command, and how it uses them."},
    {"info", "[<command> ...]", "Return the arity, flags and key positions of commands."},
    {"list", "[FILTERBY ACLCAT|MODULE|PATTERN <value>]", "List command names."},
};

Reply run_command(const CommandCall& call) {
  const Args rest = call.args.subspan(std::min<std::size_t>(2, call.args.size()));
  if (call.args.size() == 1) return all_command_infos();
  const BytesView subcommand = call.args[1];
  if (equals_ignoring_case(subcommand, "count")) {
    return rest.empty() ? Reply::integer(command_count()) : wrong_arity("command|count");
  }
  const bool with_flags = equals_ignoring_case(subcommand, "getkeysandflags");
  if (with_flags || equals_ignoring_case(subcommand, "getkeys")) {
    if (rest.empty()) return wrong_arity("command|" + kv::lower_case(subcommand));
    return limited_reply(call.view, [&](kv::Meter& meter) {
      constexpr std::size_t kMaxRepliesPerKey = 6;
      meter.charge(rest.size() * kMaxRepliesPerKey * sizeof(Reply));
      return command_keys(rest, with_flags);
    });
  }
  // Bound the reply size, since each short name produces a large entry.
  if (rest.size() > static_cast<std::size_t>(command_count())) {
    return Reply::error("ERR too many command names: the limit is COMMAND COUNT");
  }
  if (equals_ignoring_case(subcommand, "list")) {
    return limited_reply(call.view, [&](kv::Meter& meter) { return command_list(rest, meter); });
  }
  if (equals_ignoring_case(subcommand, "docs")) return command_docs(rest);
  if (equals_ignoring_case(subcommand, "info")) {
    if (rest.empty()) return all_command_infos();
    std::vector<Reply> infos;
    for (const BytesView name : rest) infos.push_back(command_info(name));
    return Reply::array(std::move(infos));
  }
  return unknown_subcommand(call.args, kCommandSubcommands);
}

Reply run_info(const CommandCall& call, const Parts& parts) {
  const bool is_loading = call.client.is_plain_redis() ? is_unavailable(call.view)
                                                       : !accepts_commands(call.view.phase());
  return Reply::bulk(info_text(parts, call.args.subspan(1), is_loading));
}

Reply run_memory_stats(const CommandCall& call, const Parts& parts) {
  return call.args.size() == 2 ? memory_stats(parts) : wrong_arity("memory|stats");
}

constexpr kv::Subcommand kModuleSubcommands[] = {
    {"list", "", "Return an empty list, because modules are not supported."},
};

Reply run_module(const CommandCall& call) {
  if (!equals_ignoring_case(call.args[1], "list"))
    return unknown_subcommand(call.args, kModuleSubcommands);
  return call.args.size() == 2 ? Reply::array({}) : wrong_arity("module|list");
}

void run_time(const CommandCall& call, Listeners& listeners) {
  constexpr std::uint64_t kSecond = 1'000'000;
  if (call.client.transaction.active()) return queue_time(call, listeners);
  // The earlier commands of a pipeline must run first.
  if (!call.queue.empty() && call.catch_up.start()) return;
  const kv::StateMachine* const state = call.view.state();
  const std::uint64_t unix_us =
      state == nullptr
          ? 1000 * call.view.wall()
          : call.view.next_time_us() + 1000 * static_cast<WallMillis>(state->wall_offset());
  call.send(Reply::array({Reply::bulk(std::to_string(unix_us / kSecond)),
                          Reply::bulk(std::to_string(unix_us % kSecond))}));
}

}  // namespace

const LocalCommand* find_local_subcommand(Args args) {
  static constexpr LocalCommand kMemoryStats("memory|stats", "STATS", 0, "server", {},
                                             handler<run_memory_stats>, kQueue);
  const bool matches = args.size() > 1 && equals_ignoring_case(args[0], "memory") &&
                       equals_ignoring_case(args[1], "stats");
  return matches ? &kMemoryStats : nullptr;
}

constexpr LocalFamily kIntrospectionCommands = {
    kv::with_subcommands<kCommandSubcommands, LocalCommand>(
        {"command", "[COUNT|DOCS|GETKEYS|GETKEYSANDFLAGS|INFO|LIST] [name [name ...]]", kConnection,
         "server", "Returns the supported commands with their arity and key positions.",
         handler<run_command>, kQueue}),
    {"info", "[section [section ...]]", kDangerous, "server",
     "Returns information and statistics about this node.", handler<run_info>, kQueue},
    kv::with_subcommands<kModuleSubcommands, LocalCommand>(
        {"module", "LIST", kAdmin, "server",
         "Returns an empty list, since modules are not supported.", handler<run_module>, kQueue}),
    {"time", "", kFast, "server", "Returns the cluster's Unix time in seconds and microseconds.",
     handler<run_time>, kRun},
};

}  // namespace kvcluster::frontend
