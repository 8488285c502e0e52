#include "kvstore/cli_flags.hpp"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <functional>

#include "base/flag_checks.hpp"
#include "base/integer.hpp"
#include "kvstore/config_file.hpp"
#include "settings/quantity.hpp"
#include "settings/secret_file.hpp"
#include "settings/setting_text.hpp"

namespace kvcluster::kvstore {
namespace {

using settings::Setting;

constexpr const char* kFooter = R"(Examples:
  Run three local nodes, each in its own terminal. IDs are assigned in ascending port order:
    kvstore --id 1 --port 9001 --peers 9002,9003
    kvstore --id 2 --port 9002 --peers 9001,9003
    kvstore --id 3 --port 9003 --peers 9001,9002
  Run a single node:
    kvstore --port 9001 --data-dir data/single
  Run one node of a cluster that spans several machines:
    kvstore --id 1 --host 10.0.0.1 --port 9001 --peers 2@10.0.0.2:9001,3@10.0.0.3:9001 \
            --requirepass-file password.txt --peer-secret-file peer-secret.txt
  A configuration file in TOML uses the flag names without the leading dashes:
    id = 1
    port = 9001
    peers = ["9002", "9003"]

Units:
  Sizes accept KiB, MiB, GiB and TiB, as in --memory-bytes 1.5GiB.
  Durations accept us, ms, s, m, h and d, as in --election-timeout-ms 1s-2s.

Environment:
  Each flag has a variable, such as KVSTORE_MEMORY_BYTES=4GiB or KVSTORE_LEASE_READS=true.
  Flags override the environment, and the environment overrides the configuration file.

Exit codes:
  0  stopped by SIGTERM or SIGINT, after transferring leadership; or --check passed
  2  invalid arguments or configuration
  3  the data directory is unusable, or a disk error occurred
  4  the address or the data directory is in use by another process
  5  the disk is full; free some space and restart the node
  6  a request could not be interrupted; restart the node
  During a stop, SIGINT ends the node immediately. Acknowledged writes remain durable.)";

// Errors: kInvalidArgument.
Result<std::int64_t> parse_size_flag(const Setting& setting, BytesView text) {
  const auto min = static_cast<std::int64_t>(setting.details.min);
  const auto max =
      static_cast<std::int64_t>(std::min<std::uint64_t>(setting.details.max, INT64_MAX));
  const auto bytes = settings::parse_size(text);
  if (bytes && *bytes >= min && *bytes <= max) return *bytes;
  const std::string bounds =
      max == INT64_MAX
          ? "such as 512MiB"
          : fmt::format("from {} to {}", settings::format_size(min), settings::format_size(max));
  return fail(ErrorCode::kInvalidArgument,
              fmt::format("--{}: '{}' must be a size {}, in B, KiB, MiB, GiB or TiB", setting.name,
                          text, bounds));
}

// Errors: kInvalidArgument.
Result<Duration> parse_duration_flag(const Setting& setting, BytesView text) {
  const Duration unit = settings::time_unit(setting);
  const auto min = static_cast<std::int64_t>(setting.details.min);
  const auto max = static_cast<std::int64_t>(setting.details.max);
  const auto count = settings::parse_duration(text, unit);
  if (count && *count >= min && *count <= max) return *count * unit;
  return fail(ErrorCode::kInvalidArgument,
              fmt::format("--{}: '{}' must be a duration from {} to {} in steps of {}, with one "
                          "unit out of us, ms, s, m, h and d",
                          setting.name, text, settings::format_duration(min * unit),
                          settings::format_duration(max * unit), settings::format_duration(unit)));
}

// Parses "MIN-MAX". Errors: kInvalidArgument.
Result<settings::TimeRange> parse_time_range(const Setting& setting, BytesView text) {
  const auto invalid = [&](BytesView reason) {
    return fail(ErrorCode::kInvalidArgument, fmt::format("--{}: {}", setting.name, reason));
  };
  const std::size_t dash = text.find('-');
  const BytesView first = text.substr(0, dash);
  const BytesView second = dash == BytesView::npos ? "" : text.substr(dash + 1);
  const auto low = parse_duration_flag(setting, first);
  const auto high = parse_duration_flag(setting, second);
  // "1-2s" would otherwise start at 1 ms.
  const bool lacks_one_unit = parse_integer(first).has_value() != parse_integer(second).has_value();
  if (!low || !high || lacks_one_unit) {
    return invalid(fmt::format(
        "'{}' must be MIN-MAX in milliseconds or with two units, such as 150-300 or 1s-2s", text));
  }
  if (*low >= *high) {
    return invalid(fmt::format("MIN must be below MAX to avoid split votes, got {}", text));
  }
  return settings::TimeRange{*low, *high};
}

// Converts an error into the exception that makes CLI11 abort parsing.
template <typename Value>
Value value_or_throw(Result<Value> parsed) {
  if (!parsed) throw CLI::ValidationError(parsed.error().context);
  return std::move(*parsed);
}

// Declares a flag for each setting, based on the type of its value. Parsing fills in the value.
class SettingFlags {
 public:
  SettingFlags(CLI::App& app, std::vector<std::string>& peers) : app_(app), peers_(peers) {}

  template <typename Value>
  void add(const Setting& setting, Value& value) {
    if (setting.details.heading != nullptr) heading_ = setting.details.heading;
    if (setting.unit == settings::kNoFlag) return;
    CLI::Option* const option = declare(setting, "--" + std::string(setting.name), value);
    std::string help = setting.help;
    if (setting.details.argument_help != nullptr)
      help += fmt::format(". {}", setting.details.argument_help);
    if (setting.details.cli_default != nullptr && option->get_default_str().empty()) {
      help += fmt::format(" [default: {}]", setting.details.cli_default);
    }
    // CLI11 hides the options of the empty group.
    option->description(help)->group(setting.details.is_for_tests ? "" : heading_);
    if (*setting.unit != '\0') option->type_name(setting.unit);
    if (is_path(*option)) option->check(check_path);
  }

 private:
  // Adds an option whose argument is passed to `callback`. An empty default is not shown.
  template <typename Argument>
  CLI::Option* add_with_callback(const std::string& flag, std::string shown_default,
                                 const std::function<void(const Argument&)>& callback) {
    return app_.add_option_function<Argument>(flag, callback)
        ->default_str(std::move(shown_default));
  }
  template <typename Number>
  static CLI::Validator range(const Setting& setting) {
    return CLI::Range(static_cast<Number>(setting.details.min),
                      static_cast<Number>(setting.details.max))
        .description("");
  }
  static CLI::Validator choice(const Setting& setting) {
    return CLI::IsMember(settings::choices(setting.unit)).description("");
  }

  CLI::Option* declare(const Setting& /*setting*/, const std::string& flag, bool& value) {
    // CLI11 alone also takes "2" and "1st" for true.
    const std::vector<std::string> words{"true", "false", "yes", "no", "on", "off",    "1",
                                         "0",    "y",     "n",   "t",  "f",  "enable", "disable"};
    return app_.add_flag(flag, value)
        ->check(CLI::IsMember(words, CLI::ignore_case).description(""));
  }
  template <std::unsigned_integral Number>
  CLI::Option* declare(const Setting& setting, const std::string& flag, Number& value) {
    if (setting.details.cli_default != nullptr) {
      value = static_cast<Number>(parse_integer(setting.details.cli_default).value());
    }
    if (BytesView(setting.unit) == "BYTES") {
      return add_with_callback<std::string>(
          flag, text_of(setting, value), [&](const std::string& text) {
            value = static_cast<Number>(value_or_throw(parse_size_flag(setting, text)));
          });
    }
    return app_.add_option(flag, value)
        ->check(check_decimal)
        ->check(range<Number>(setting))
        ->capture_default_str();
  }
  CLI::Option* declare(const Setting& setting, const std::string& flag, std::int64_t& value) {
    return add_with_callback<std::string>(
        flag, text_of(setting, value), [&](const std::string& text) {
          value = parse_integer(text) == settings::kNever
                      ? settings::kNever
                      : value_or_throw(parse_duration_flag(setting, text)) /
                            settings::time_unit(setting);
        });
  }
  CLI::Option* declare(const Setting& /*setting*/, const std::string& flag,
                       std::optional<std::uint16_t>& value) {
    return app_.add_option(flag, value)->check(check_decimal);
  }
  CLI::Option* declare(const Setting& setting, const std::string& flag, std::string& value) {
    if (setting.details.is_secret) {
      return add_with_callback<std::string>(flag, "", [&setting, &value](const std::string& path) {
        value = value_or_throw(settings::read_secret_file(setting.name, path));
      });
    }
    CLI::Option* const option = app_.add_option(flag, value)->capture_default_str();
    return BytesView(setting.unit).contains('|') ? option->check(choice(setting)) : option;
  }
  template <typename Enum>
    requires std::is_enum_v<Enum>
  CLI::Option* declare(const Setting& setting, const std::string& flag, Enum& value) {
    const auto names = settings::choices(setting.unit);
    return add_with_callback<std::string>(
               flag, text_of(setting, value),
               [&value, names](const std::string& name) {
                 value = static_cast<Enum>(std::ranges::find(names, name) - names.begin());
               })
        ->check(choice(setting));
  }
  CLI::Option* declare(const Setting& setting, const std::string& flag, Duration& value) {
    return add_with_callback<std::string>(
        flag, text_of(setting, value), [&](const std::string& text) {
          value = value_or_throw(parse_duration_flag(setting, text));
        });
  }
  CLI::Option* declare(const Setting& setting, const std::string& flag,
                       settings::TimeRange& value) {
    return add_with_callback<std::string>(
        flag, text_of(setting, value),
        [&](const std::string& text) { value = value_or_throw(parse_time_range(setting, text)); });
  }
  CLI::Option* declare(const Setting& setting, const std::string& flag, NodeId& value) {
    return add_with_callback<std::uint64_t>(flag, "",
                                            [&value](std::uint64_t id) { value = NodeId(id); })
        ->check(check_decimal)
        ->check(range<std::uint64_t>(setting));
  }
  // Peers are parsed later, because their IDs may depend on this node's port.
  CLI::Option* declare(const Setting& /*setting*/, const std::string& flag,
                       std::vector<settings::PeerAddress>& /*value*/) {
    return app_.add_option(flag, peers_);
  }

  CLI::App& app_;
  std::vector<std::string>& peers_;
  const char* heading_ = "";
};

}  // namespace

void declare_flags(CLI::App& app, std::vector<std::string>& peers, CliOptions& options) {
  app.footer(kFooter);
  app.set_version_flag("--version", "kvstore " KVCLUSTER_VERSION);
  app.set_config("--config", "",
                 "Read settings from a TOML file. Flags and environment variables take precedence")
      ->type_name("FILE");
  app.add_flag("--check", options.check_only,
               "Validate the settings, secrets and certificates, print the settings that differ "
               "from the defaults, and exit")
      ->configurable(false);
  SettingFlags flags(app, peers);
  settings::for_each_setting(options.node, [&](const Setting& setting, auto& value) {
    flags.add(setting, value);
    if (setting.unit == settings::kNoFlag) return;
    app.get_option(std::string("--") + setting.name)
        ->each([&given = options.node.given_settings, &setting](const std::string& /*text*/) {
          std::erase(given, setting.name);  // a flag can be repeated
          given.emplace_back(setting.name);
        });
  });
  app.get_option("--requirepass-file")->each([&options](const std::string& path) {
    options.node.password_file = path;
  });
  app.get_option("--dump-interval-ms")->transform([&options](const std::string& interval) {
    options.never_dumps = interval == "never";
    return options.never_dumps ? "0" : interval;
  });
  app.add_option("--ready-message", options.ready_message,
                 "Print this line on standard output when the node first serves clients")
      ->type_name("TEXT")
      ->group("Logging and monitoring");
  app.add_option("--ports-file", options.ports_file,
                 "Write the bound ports to this file as JSON once the node is listening")
      ->type_name("FILE")
      ->check(check_path)
      ->group("Logging and monitoring");
}

}  // namespace kvcluster::kvstore
