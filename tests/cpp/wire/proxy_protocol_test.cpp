// Proxies and nodes are upgraded separately, so their messages must keep the released bytes.
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "wire/link.hpp"
#include "wire/probe_report.hpp"
#include "wire/recorded_encodings.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster::wire {
namespace {

TEST(ProxyProtocol, MessagesHaveTheirRecordedEncoding) {
  std::map<std::string, std::string> encodings;
  encodings["offer"] = hex(Bytes(kStreamOfferHeader) + ": " + to_text({"ab", 300, Index(400)}));
  encodings["command"] = hex(Bytes(kStreamCommand));

  const StreamPlace place{300, 400, Index(500), /*has_failed_transaction=*/true, false, "wait"};
  StreamPlace listener = place;
  listener.listening = Listening{Index(900), Invalidation::kPush, "watches"};
  for (const auto& [name, hello] : std::map<std::string, StreamHello>{
           {"hello-new", {Bytes(16, 'p'), "ab", 1, 2}},
           {"hello-resumed", {Bytes(16, 'p'), "ab", 1, 2, true, place, 700, 600, 800}},
           {"hello-listener", {Bytes(16, 'p'), "ab", 1, 2, true, listener, 700, 600, 800, true}}}) {
    encodings[name] = hex(encode(hello));
    EXPECT_EQ(decode_stream_hello(encode(hello)), hello);
  }

  using enum FrameKind;
  for (const auto& [name, frame] : std::map<std::string, StreamFrame>{
           {"frame-output", {kOutput, 200, place, false, 3, "state"}},
           {"frame-listener", {kOutput, 200, listener, false, 3, "state", true, "journal", true}},
           {"frame-move", {kMove, 0, place, true}},
           {"frame-move-or-end", {kMoveOrEnd, 0, {.since = {}, .ends_at_move = true}}},
           {"frame-undecided", {kUndecided}},
           {"frame-end", {kEnd}},
           {"frame-end-reason", {.kind = kEnd, .state = "reason"}}}) {
    Bytes bytes;
    encode(frame, bytes);
    encodings[name] = hex(bytes);
    StreamFrame decoded;
    EXPECT_EQ(decode_stream_frame(bytes, decoded).value(), bytes.size());
    EXPECT_EQ(decoded, frame);
  }

  const auto add_link_message = [&](const std::string& name, LinkMessage kind,
                                    std::uint64_t channel, std::size_t size) {
    Bytes bytes;
    encode(kind, channel, size, bytes);
    encodings[name] = hex(bytes);
  };
  add_link_message("link-open", LinkMessage::kOpen, 300, 0);
  add_link_message("link-data", LinkMessage::kData, 300, 400);
  // Each end relies on the windows of the other, so their sizes are part of the protocol.
  add_link_message("link-window", LinkMessage::kWindow, 300, Link::kWindowBytes);
  add_link_message("link-window-max", LinkMessage::kWindow, 300, Link::kMaxWindowBytes);
  add_link_message("link-end", LinkMessage::kEnd, 300, 0);
  add_link_message("link-reset", LinkMessage::kReset, 300, 0);
  add_link_message("link-probe", LinkMessage::kEchoRequest, 0, 0);
  add_link_message("link-echo", LinkMessage::kEcho, 0, 0);
  add_link_message("link-report", LinkMessage::kReport, 0, 40);
  add_link_message("link-busy", LinkMessage::kBusy, 0, 0);
  const ProbeReport report{
      Duration(300), true, false, true, "no", StreamOffer{"ab", 7, Index(9)}, "x"};
  encodings["probe-report"] = hex(encode(report));
  EXPECT_EQ(decode_probe_report(encode(report) + "later"), report);

  auto recorded = recorded_encodings("proxy-protocol.txt");
  EXPECT_EQ(recorded.size(), encodings.size());
  for (const auto& [name, encoding] : encodings) EXPECT_EQ(encoding, recorded[name]) << name;
}

}  // namespace
}  // namespace kvcluster::wire
