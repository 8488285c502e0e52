#include "wire/link.hpp"

#include <algorithm>
#include <utility>

#include "base/codec.hpp"

namespace kvcluster::wire {

void encode(LinkMessage kind, std::uint64_t channel, std::size_t size, Bytes& out) {
  append_at_most(out, Link::kHeaderBytes, [&](auto encoder) {
    encoder.u8(std::to_underlying(kind));
    encoder.u64(channel);
    encoder.u32(static_cast<std::uint32_t>(size));
  });
}

// --- a channel ---

Link::Channel::Channel(Link& link) : Channel(link, ++link.last_id_, nullptr) {
  link_.queue(LinkMessage::kOpen, id_);
}

Link::Channel::Channel(Link& link, std::uint64_t id, MemoryShare::Total total)
    : link_(link), id_(id), output_(std::move(total)) {
  link_.channels_.emplace(id_, this);
}

Link::Channel::~Channel() {
  link_.channels_.erase(id_);
  set_in_flight(0);
  if (!output_.is_closed()) link_.queue(LinkMessage::kReset, id_, is_final_ ? 1 : 0);
}

void Link::Channel::send(BytesView bytes) {
  if (output_.is_closed()) return;
  if (output_.size() == 0 && !link_.has_backlog() &&
      bytes.size() <= std::min(credit(false), kBatchBytes))
    return link_.queue_data(*this, bytes);
  output_.tail() += bytes;
  schedule_flush();
}

void Link::Channel::schedule_flush() {
  if (std::exchange(is_scheduled_, true)) return;
  link_.scheduled_.push_back(id_);
  link_.on_output();
}

void Link::Channel::send_ahead() {
  while (link_.pending_.size() < kSharedBytes && link_.queue_output(*this, /*may_borrow=*/true)) {
  }
}

std::size_t Link::Channel::credit(bool may_borrow) const {
  const std::size_t own = kWindowBytes - std::min(in_flight_, kWindowBytes);
  return std::min(kMaxWindowBytes - in_flight_,
                  own + (may_borrow ? kSharedBytes - link_.borrowed_ : 0));
}

void Link::Channel::set_in_flight(std::size_t bytes) {
  link_.borrowed_ += std::max(bytes, kWindowBytes) - std::max(in_flight_, kWindowBytes);
  in_flight_ = bytes;
}

void Link::Channel::end_output() {
  must_end_ = output_.size() > 0;
  if (!must_end_) link_.queue(LinkMessage::kEnd, id_);
}

void Link::Channel::acknowledge() {
  if (unacknowledged_ >= kWindowBytes / 4)
    link_.queue(LinkMessage::kWindow, id_, std::exchange(unacknowledged_, 0));
}

// --- input ---

Status Link::receive(BytesView bytes) {
  while (!bytes.empty()) {
    const BytesView part =
        bytes.substr(0, data_bytes_ > 0 ? data_bytes_ : kHeaderBytes - header_.size());
    bytes.remove_prefix(part.size());
    if (report_) {
      data_bytes_ -= part.size();
      *report_ += part;
      if (data_bytes_ == 0) on_report(*std::exchange(report_, std::nullopt));
    } else if (data_bytes_ > 0) {
      data_bytes_ -= part.size();
      Channel* const channel = find(data_channel_);
      if (channel == nullptr) continue;
      channel->unacknowledged_ += part.size();
      if (channel->unacknowledged_ > kMaxWindowBytes)
        return fail(ErrorCode::kCorruption, "a channel has exceeded its window");
      channel->on_data(part);
    } else if (part.size() == kHeaderBytes) {
      KV_TRY(dispatch(part));
    } else if (header_.append(part).size() == kHeaderBytes) {
      KV_TRY(dispatch(std::exchange(header_, {})));
    }
  }
  return {};
}

// A message may cross the reset of its channel, and is then ignored.
Status Link::dispatch(BytesView header) {
  Decoder in(header);
  const LinkMessage kind{in.u8()};
  const std::uint64_t id = in.u64();
  const std::size_t size = in.u32();
  if (kind == LinkMessage::kData) {
    data_channel_ = id;
    data_bytes_ = size;
    return {};
  }
  Channel* const channel = find(id);
  if (kind == LinkMessage::kOpen && id > last_id_) {
    on_open(last_id_ = id);
  } else if (kind == LinkMessage::kOpen && id == 0 && is_node_) {
    on_probe();
  } else if (kind == LinkMessage::kReport && !is_node_ && size > 0 && size <= kMaxReportBytes) {
    report_.emplace();
    data_bytes_ = size;
  } else if (kind == LinkMessage::kBusy && !is_node_) {
    on_busy();
  } else if (kind == LinkMessage::kWindow) {
    if (channel == nullptr) return {};
    channel->set_in_flight(channel->in_flight_ - std::min(size, channel->in_flight_));
    if (channel->output_.size() > 0) channel->schedule_flush();
  } else if (kind == LinkMessage::kEnd && id == 0) {
    on_stop();
  } else if (kind == LinkMessage::kEnd || kind == LinkMessage::kReset) {
    if (channel == nullptr) return {};
    if (kind == LinkMessage::kReset) channel->output_.close();
    channel->is_final_ = size == 1;
    channel->on_end();
  } else if (kind == LinkMessage::kEchoRequest) {
    echo();
  } else if (kind == LinkMessage::kEcho && echoes_ > 0) {
    --echoes_;
  } else {
    return fail(ErrorCode::kCorruption, "malformed message");
  }
  return {};
}

void Link::reset_channels(BytesView last_data) {
  echoes_ = 0;
  for (const std::uint64_t id : ids()) {
    if (Channel* const open = find(id); open != nullptr && !last_data.empty())
      open->on_data(last_data);
    Channel* const channel = find(id);
    if (channel == nullptr) continue;
    channel->output_.close();
    channel->on_end();
  }
}

// --- output ---

void Link::queue(LinkMessage kind, std::uint64_t channel, std::size_t size) {
  if (pending_.empty()) on_output();
  encode(kind, channel, size, pending_);
}

void Link::queue_data(Channel& channel, BytesView bytes) {
  queue(LinkMessage::kData, channel.id_, bytes.size());
  pending_ += bytes;
  channel.set_in_flight(channel.in_flight_ + bytes.size());
}

bool Link::queue_output(Channel& channel, bool may_borrow) {
  OutputBuffer::Scratch scratch;
  const BytesView part =
      channel.output_.front(scratch).substr(0, std::min(channel.credit(may_borrow), kBatchBytes));
  if (part.empty()) return false;
  queue_data(channel, part);
  channel.output_.consume(part.size());
  return true;
}

void Link::request_echo() {
  ++echoes_;
  queue(LinkMessage::kEchoRequest, 0);
}

void Link::echo() {
  // A node has nothing to report, and its work must not grow with each request.
  for (const std::uint64_t id : is_node_ ? std::vector<std::uint64_t>() : ids()) {
    Channel* const channel = find(id);
    if (channel != nullptr && channel->output_.size() > 0) channel->on_overtaken();
  }
  queue(LinkMessage::kEcho, 0);
}

void Link::refuse(std::uint64_t id, BytesView error) {
  queue(LinkMessage::kData, id, error.size());
  pending_ += error;
  queue(LinkMessage::kReset, id);
}

void Link::answer_probe(BytesView report) {
  queue(LinkMessage::kReport, 0, report.size());
  pending_ += report;
}

Bytes Link::take_batch() {
  while (!scheduled_.empty() && !has_backlog()) {
    Channel* const channel = find(scheduled_.front());
    scheduled_.pop_front();
    if (channel != nullptr) take_turn(*channel);
  }
  return std::exchange(pending_, {});
}

void Link::take_turn(Channel& channel) {
  OutputBuffer& output = channel.output_;
  channel.is_scheduled_ = false;
  if (output.is_closed()) output.close();
  if (queue_output(channel, /*may_borrow=*/is_node_) && output.size() > 0)
    return channel.schedule_flush();
  if (output.size() > 0) return;
  if (channel.must_end_) channel.end_output();
  channel.on_flushed();
}

// --- the set of channels ---

Link::Channel* Link::find(std::uint64_t id) const {
  const auto found = channels_.find(id);
  return found == channels_.end() ? nullptr : found->second;
}

std::vector<std::uint64_t> Link::ids() const {
  std::vector<std::uint64_t> ids;
  ids.reserve(channels_.size());
  for (const auto& [id, channel] : channels_) ids.push_back(id);
  std::ranges::sort(ids);
  return ids;
}

}  // namespace kvcluster::wire
