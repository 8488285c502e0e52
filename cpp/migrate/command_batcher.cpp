#include "migrate/command_batcher.hpp"

#include <string>

#include "wire/resp_encoder.hpp"

namespace kvcluster::migrate {

std::size_t max_encoded_bytes(Words words) {
  constexpr std::size_t kMaxFramingBytes = 16;
  std::size_t bytes = kMaxFramingBytes;
  for (const BytesView word : words) bytes += kMaxFramingBytes + word.size();
  return bytes;
}

void CommandBatcher::select(kv::Database database) {
  end_command();
  database_ = database;
}

void CommandBatcher::add(Words command) {
  end_command();
  add_element(command, {});
  end_command();
}

void CommandBatcher::add_element(Words prefix, Words element) {
  if (!fits(prefix, element)) flush();
  if (open_words_ == 0) {
    begin_command();
    append(prefix);
  }
  append(element);
}

void CommandBatcher::flush() {
  end_command();
  if (batch_.empty()) return;
  sink_(batch_);
  batch_.clear();
  batch_database_ = 0;
  batch_commands_ = 0;
  batch_words_ = 0;
}

bool CommandBatcher::fits(Words prefix, Words element) const {
  return batch_commands_ + 2 <= kMaxCommands &&  // SELECT may precede the command
         batch_words_ + prefix.size() + element.size() <= kMaxWords &&
         batch_.size() + max_encoded_bytes(prefix) + max_encoded_bytes(element) <= batch_bytes_;
}

void CommandBatcher::begin_command() {
  if (std::exchange(batch_database_, database_) != database_) {
    const Bytes number = std::to_string(database_);
    const BytesView command[] = {"SELECT", number};
    wire::encode_command(command, batch_);
    ++batch_commands_;
  }
  open_offset_ = batch_.size();
}

void CommandBatcher::append(Words words) {
  for (const BytesView word : words) wire::encode_bulk(word, batch_);
  open_words_ += words.size();
  batch_words_ += words.size();
}

void CommandBatcher::end_command() {
  if (open_words_ == 0) return;
  Bytes header;
  wire::encode_array_header(std::exchange(open_words_, 0), header);
  batch_.insert(open_offset_, header);
  ++batch_commands_;
}

}  // namespace kvcluster::migrate
