#include "session/stats/shown_command.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "kv/command.hpp"

namespace kvcluster::session {
namespace {

constexpr BytesView kRedacted = "(redacted)";

// How many words come before any password, also in a command that was typed wrongly.
std::size_t public_words(std::span<const BytesView> args, bool has_failed) {
  const auto is = [&](BytesView name) { return kv::equals_ignoring_case(args[0], name); };
  if (is("auth")) return 1;
  if (is("hello") || is("acl")) return 2;
  // No secret can be set, but somebody may try Redis's `requirepass`.
  return has_failed && is("config") ? 3 : args.size();
}

}  // namespace

ShownCommand::ShownCommand(std::span<const BytesView> args, bool has_failed) {
  constexpr std::size_t kMostWords = 32;
  constexpr std::size_t kLongestWord = 128;
  const std::size_t shown = args.size() > kMostWords ? kMostWords - 1 : args.size();
  const std::size_t first_secret = public_words(args, has_failed);
  for (std::size_t at = 0; at < shown; ++at) {
    const BytesView word = at < first_secret ? args[at] : kRedacted;
    if (word.size() <= kLongestWord) {
      add(word);
    } else {
      add(word.substr(0, kLongestWord),
          fmt::format("... ({} more bytes)", word.size() - kLongestWord));
    }
  }
  if (shown < args.size()) add(fmt::format("... ({} more arguments)", args.size() - shown));
}

ShownCommand ShownCommand::without_arguments(BytesView name) {
  ShownCommand command;
  command.add(name);
  command.add("... (arguments not kept)");
  return command;
}

void ShownCommand::add(BytesView word, BytesView note) {
  words_.push_back(static_cast<char>(word.size() + note.size()));
  words_.append(word).append(note);
}

kv::Reply ShownCommand::reply() const {
  std::vector<kv::Reply> words;
  for (BytesView left = words_; !left.empty();) {
    const std::size_t length = static_cast<unsigned char>(left.front());
    words.push_back(kv::Reply::bulk(left.substr(1, length)));
    left.remove_prefix(1 + length);
  }
  return kv::Reply::array(std::move(words));
}

}  // namespace kvcluster::session
