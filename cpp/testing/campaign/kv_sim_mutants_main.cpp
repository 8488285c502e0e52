// kv_sim_mutants: mutation tests for the simulator. Enables one known bug at a time and looks for a
// seed that detects it. Run by `kv_sim --mutants`.
#include <fmt/core.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <fstream>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "base/help_formatter.hpp"
#include "base/mutant.hpp"
#include "testing/sim/replay_line.hpp"
#include "testing/sim/simulation.hpp"

namespace {

using kvcluster::Mutant;
using kvcluster::sim::SimulationOptions;
using kvcluster::sim::Violation;

thread_local Mutant active_mutant = Mutant::kNone;

struct MutantInfo {
  Mutant mutant;
  std::string_view name;
  std::string_view text;
};

constexpr std::array kMutants = {
#define KVCLUSTER_MUTANT_ROW(name, text) MutantInfo{Mutant::k##name, #name, text},
    KVCLUSTER_MUTANT_LIST(KVCLUSTER_MUTANT_ROW)
#undef KVCLUSTER_MUTANT_ROW
};

struct SearchOptions {
  std::uint64_t first_seed = 1;
  std::uint64_t seeds = 10'000;
  std::uint64_t seconds = 60;
  unsigned jobs = 1;
};

struct Detection {
  std::uint64_t seed = 0;
  Violation violation;
};

// The seed that detected each mutant when it was last saved. Its file has one "NAME SEED" per line.
using SavedSeeds = std::map<std::string, std::uint64_t, std::less<>>;

SavedSeeds read_seeds(const std::string& path) {
  SavedSeeds seeds;
  std::ifstream file(path);
  std::string name;
  for (std::uint64_t seed = 0; file >> name >> seed;) seeds[name] = seed;
  return seeds;
}

bool write_seeds(const std::string& path, const SavedSeeds& seeds) {
  std::ofstream file(path);
  for (const MutantInfo& bug : kMutants) {
    const auto saved = seeds.find(bug.name);
    if (saved != seeds.end()) file << bug.name << ' ' << saved->second << '\n';
  }
  return file.flush().good();
}

// Prints a temporary progress line if stderr is a terminal.
void show_progress(std::string_view name, std::uint64_t seeds, std::uint64_t total) {
  if (isatty(STDERR_FILENO) == 1)
    fmt::print(stderr, "\r{} {} of {} seeds\x1b[K", name, seeds, total);
}

void clear_progress() {
  if (isatty(STDERR_FILENO) == 1) fmt::print(stderr, "\r\x1b[K");
}

// Returns true if the run also fails with the mutant disabled, which does not count as a detection.
bool fails_without(Mutant mutant, const SimulationOptions& options) {
  active_mutant = Mutant::kNone;
  const bool fails = kvcluster::sim::simulate(options).violation.has_value();
  active_mutant = mutant;
  return fails;
}

// Returns the lowest seed that detects `bug`, or nullopt if no seed does.
std::optional<Detection> detect(const MutantInfo& bug, const SearchOptions& search) {
  std::atomic<std::uint64_t> next{search.first_seed};
  std::atomic<std::uint64_t> end{search.first_seed + search.seeds};
  std::mutex mutex;
  std::optional<Detection> found;  // guarded by mutex
  const auto work = [&] {
    active_mutant = bug.mutant;
    for (std::uint64_t seed = next++; seed < end; seed = next++) {
      const std::uint64_t done = seed - search.first_seed;
      if (done % 50 == 0) show_progress(bug.name, done, search.seeds);
      SimulationOptions options;
      options.seed = seed;
      options.time = std::chrono::seconds(search.seconds);
      const auto result = kvcluster::sim::simulate(options);
      if (!result.violation || fails_without(bug.mutant, options)) continue;
      const std::scoped_lock lock(mutex);
      if (found && found->seed < seed) return;
      found = Detection{seed, *result.violation};
      end = seed;
    }
  };
  std::vector<std::jthread> threads;
  threads.reserve(search.jobs);
  for (unsigned i = 0; i < search.jobs; ++i) threads.emplace_back(work);
  threads.clear();
  clear_progress();
  return found;
}

// A change to the code can alter what the saved seed does. The search then runs as without it.
std::optional<Detection> detect(const MutantInfo& bug, const SearchOptions& search,
                                const SavedSeeds& seeds) {
  if (const auto saved = seeds.find(bug.name); saved != seeds.end()) {
    auto found = detect(bug, {.first_seed = saved->second, .seeds = 1, .seconds = search.seconds});
    if (found) return found;
  }
  return detect(bug, search);
}

std::string timeline_of(const MutantInfo& bug, const SearchOptions& search, std::uint64_t seed) {
  active_mutant = bug.mutant;
  SimulationOptions options;
  options.seed = seed;
  options.time = std::chrono::seconds(search.seconds);
  options.with_timeline = true;
  return kvcluster::sim::timeline_text(kvcluster::sim::simulate(options));
}

std::string first_line(std::string_view text, std::size_t width) {
  text = text.substr(0, text.find('\n'));
  return text.size() <= width ? std::string(text) : std::string(text.substr(0, width - 3)) + "...";
}

}  // namespace

// Replaces the definition in base/mutant.cpp.
bool kvcluster::mutated(Mutant mutant) noexcept { return active_mutant == mutant; }

int main(int argc, char** argv) {
  CLI::App app{
      "Injects known replication bugs (mutants) into the simulated cluster, one at a time, and\n"
      "finds a seed that detects each. Exits with status 1 if a mutant goes undetected."};
  app.formatter(std::make_shared<kvcluster::HelpFormatter>());
  SearchOptions options;
  options.jobs = std::max(1U, std::thread::hardware_concurrency());
  std::vector<std::string> names;
  bool list = false;
  app.add_option("mutant", names, "Mutants to run [default: all, see --list]");
  app.add_flag("--list", list, "List the mutants and exit");
  app.add_option("--first", options.first_seed, "First seed")
      ->type_name("SEED")
      ->capture_default_str();
  app.add_option("--seeds", options.seeds, "Maximum number of seeds per mutant")
      ->type_name("N")
      ->capture_default_str();
  app.add_option("--seconds", options.seconds, "Simulated seconds of fault injection per seed")
      ->type_name("SECONDS")
      ->capture_default_str();
  app.add_option("--jobs", options.jobs, "Number of threads")
      ->type_name("N")
      ->check(CLI::Range(1, 256).description(""))
      ->capture_default_str();
  std::string seeds_path = KV_MUTANT_SEEDS_FILE;
  app.add_option("--seeds-file", seeds_path, "File with a seed to try first for each mutant")
      ->type_name("FILE")
      ->capture_default_str();
  bool save = false;
  app.add_flag("--save", save, "Write the seeds that were found to that file");
  bool verbose = false;
  app.add_flag("--verbose", verbose, "Print the timeline of each run that detects a mutant");
  CLI11_PARSE(app, argc, argv);

  std::vector<MutantInfo> selected;
  for (const MutantInfo& bug : kMutants) {
    if (names.empty() || std::ranges::find(names, bug.name) != names.end()) selected.push_back(bug);
  }
  if (selected.size() < names.size()) {
    fmt::print(stderr, "unknown mutant. Use --list to see the valid names.\n");
    return 2;
  }
  if (list) {
    for (const MutantInfo& bug : selected) fmt::print("{:<26} {}\n", bug.name, bug.text);
    return 0;
  }
  fmt::print("{:<26} {:>6}  {:<22} {}\n", "mutant", "seed", "found by", "violation");
  std::fflush(stdout);
  SavedSeeds seeds = read_seeds(seeds_path);
  std::size_t missed = 0;
  for (const MutantInfo& bug : selected) {
    const auto found = detect(bug, options, seeds);
    if (found) {
      seeds[std::string(bug.name)] = found->seed;
      fmt::print("{:<26} {:>6}  {:<22} {}\n", bug.name, found->seed,
                 to_string(found->violation.check), first_line(found->violation.text, 100));
      if (verbose) fmt::print("{}", timeline_of(bug, options, found->seed));
    } else {
      ++missed;
      fmt::print("{:<26} {:>6}  {:<22} {}\n", bug.name, "-", "NOT FOUND", bug.text);
    }
    std::fflush(stdout);
  }
  if (save && !write_seeds(seeds_path, seeds)) {
    fmt::print(stderr, "cannot write {}\n", seeds_path);
    return 2;
  }
  fmt::print("{}: {} mutants, {} found, {} missed, at most {} seeds each\n",
             missed ? "FAIL" : "PASS", selected.size(), selected.size() - missed, missed,
             options.seeds);
  return missed ? 1 : 0;
}
