#include "kvstore/config_file.hpp"

#include <fmt/format.h>
#include <toml++/toml.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <filesystem>
#include <iterator>
#include <optional>
#include <sstream>
#include <vector>

#include "base/flag_checks.hpp"
#include "base/integer.hpp"
#include "base/secret_text.hpp"

namespace kvcluster::kvstore {
namespace {

bool is_list(const std::string& name) {
  return name == "peers" || name == "join" || name == "host" || name == "eviction-databases";
}

// Returns the value as an argument, or nullopt if it has the wrong type.
std::optional<std::string> argument_of(const CLI::Option& option, const toml::node& value) {
  if (value.is_string()) return value.as_string()->get();
  if (is_path(option)) return std::nullopt;
  if (value.is_boolean()) return fmt::format("{}", value.as_boolean()->get());
  if (const auto* const number = value.as_integer()) {
    const bool is_octal_mode =
        option.get_type_name() == "MODE" && number->flags() == toml::value_flags::format_as_octal;
    return is_octal_mode ? fmt::format("{:o}", number->get()) : std::to_string(number->get());
  }
  if (!value.is_array() || !is_list(option.get_single_name())) return std::nullopt;
  std::string list;
  for (const toml::node& element : *value.as_array()) {
    const auto item = argument_of(option, element);
    if (!item || item->empty()) return item;
    list += (list.empty() ? "" : ",") + *item;
  }
  return list;
}

// Returns the TOML for a line in the style of INI, or "". Only a known setting is repeated, because
// any other line may be a secret.
std::string corrected_line(const CLI::App& app, std::string line) {
  CLI::detail::trim(line);
  if (line.starts_with(';')) return "# COMMENT";
  const std::string name = line.substr(0, line.find_first_of("=: \t"));
  const CLI::Option* const option = app.get_option_no_throw("--" + name);
  if (option == nullptr) return {};
  std::string value = line.substr(0, std::min(line.find(" #"), line.find(" ;")));
  value.erase(0, value.find_first_not_of("= \t", name.size() + (line[name.size()] == ':' ? 1 : 0)));
  CLI::detail::trim(value);
  if (is_list(name) && value.starts_with('[') && value.ends_with(']'))
    value = value.substr(1, value.size() - 2);
  for (const std::string quote : {"\"", "'", "\u201c", "\u201d", "\u2018", "\u2019"}) {
    if (is_list(name)) value = CLI::detail::find_and_replace(value, quote, "");
    if (value.starts_with(quote)) value.erase(0, quote.size());
    if (value.ends_with(quote)) value.resize(value.size() - quote.size());
  }
  if (option->get_expected_min() == 0 && name == line) value = "true";
  if (value.empty() || value == "[") return {};
  const bool is_text = is_path(*option) || option->get_type_name() == "MODE";
  const std::string number = value.substr(std::min(value.find_first_not_of('0'), value.size() - 1));
  const bool is_bare = !is_text && (parse_integer(number) || value == "true" || value == "false");
  return is_bare ? fmt::format("{} = {}", name, number) : fmt::format("{} = {:?}", name, value);
}

class ConfigReader final : public CLI::ConfigBase {
 public:
  explicit ConfigReader(const CLI::App& app) : app_(app) {}

  std::vector<CLI::ConfigItem> from_config(std::istream& input) const override {
    const std::filesystem::path file = app_.get_config_ptr()->as<std::string>();
    const std::string text(std::istreambuf_iterator<char>(input), {});
    const auto invalid = [&](const toml::source_region& place, const std::string& reason) {
      return CLI::ConfigError(fmt::format("{}:{}: {}", file.native(), place.begin.line, reason));
    };
    const auto malformed = [&](const toml::source_region& place, std::string_view reason) {
      std::istringstream lines{std::string(without_bom(text))};
      std::string line;
      for (std::size_t i = 0; i < place.begin.line; ++i) std::getline(lines, line);
      const std::string corrected = corrected_line(app_, line);
      // A line that is valid by itself is a duplicate, or follows an unclosed array.
      const bool is_new = !corrected.empty() && !line.starts_with(corrected + " #") &&
                          CLI::detail::trim(line) != corrected;
      const char* const rule = "The file must be TOML in UTF-8, with quoted text and LF or CRLF";
      return invalid(
          place, fmt::format("{}. {}", reason, is_new ? "Write the line as: " + corrected : rule));
    };
    toml::table table;
    try {
      table = toml::parse(text);
    } catch (const toml::parse_error& error) {
      throw malformed(error.source(), error.description());
    }
    std::vector<CLI::ConfigItem> entries;
    for (const auto& [key, value] : table) {
      const std::string name(key.str());
      const CLI::Option* const option = app_.get_option_no_throw("--" + name);
      if (value.is_table())
        throw invalid(key.source(), fmt::format("unknown section '{}'. Remove this line", name));
      if (option == nullptr) throw invalid(key.source(), fmt::format("unknown setting '{}'", name));
      if (name == "peers" && value.is_array() && value.as_array()->empty()) continue;
      auto argument = argument_of(*option, value);
      if (!argument) throw malformed(key.source(), name + " has a value of the wrong type");
      if (argument->empty() && !may_be_empty("--" + name))
        throw invalid(key.source(), name + " is empty. Give a value, or remove the line");
      if (is_path(*option) && !argument->empty()) {
        if (const std::string error = check_path(*argument); !error.empty())
          throw invalid(key.source(), error);
        argument = file.parent_path() / *argument;
      }
      entries.emplace_back().name = name;
      entries.back().inputs = {*argument};
    }
    return entries;
  }

 private:
  const CLI::App& app_;
};

}  // namespace

std::shared_ptr<CLI::Config> make_config_reader(const CLI::App& app) {
  return std::make_shared<ConfigReader>(app);
}

bool is_path(const CLI::Option& option) {
  return option.get_type_name() == "FILE" || option.get_type_name() == "DIR";
}

}  // namespace kvcluster::kvstore
