// An end of a link whose channels record their events.
#pragma once

#include <map>
#include <memory>

#include "wire/link.hpp"

namespace kvcluster::wire {

class RecordingChannel final : public Link::Channel {
 public:
  using Channel::Channel;

  Bytes received;
  bool reads = true;  // if false, it acknowledges nothing
  bool has_ended = false;
  bool was_overtaken = false;

 private:
  void on_data(BytesView bytes) override {
    received += bytes;
    if (reads) acknowledge();
  }
  void on_end() override { has_ended = true; }
  void on_flushed() override {}
  void on_overtaken() override { was_overtaken = true; }
};

class RecordingLink final : public Link {
 public:
  RecordingChannel& open() {
    auto channel = std::make_unique<RecordingChannel>(*this);
    const std::uint64_t id = channel->id();
    return *(channels[id] = std::move(channel));
  }
  void close(const RecordingChannel& channel) { channels.erase(channel.id()); }
  Bytes take_all() {
    Bytes all;
    for (Bytes batch = take_batch(); !batch.empty(); batch = take_batch()) all += batch;
    return all;
  }
  explicit RecordingLink(bool is_node = false) : Link(is_node) {}
  RecordingLink(const RecordingLink&) = delete;
  RecordingLink& operator=(const RecordingLink&) = delete;
  ~RecordingLink() override { channels.clear(); }

  std::map<std::uint64_t, std::unique_ptr<RecordingChannel>> channels;
  Bytes last_report;
  int busy_messages = 0;

 private:
  void on_output() override {}
  void on_report(BytesView report) override { last_report = report; }
  void on_busy() override { ++busy_messages; }
  void on_open(std::uint64_t id) override {
    channels[id] = std::make_unique<RecordingChannel>(*this, id, nullptr);
  }
};

}  // namespace kvcluster::wire
