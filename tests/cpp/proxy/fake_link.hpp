// A ProbedLink whose events a test causes.
#pragma once

#include "proxy/probed_link.hpp"

namespace kvcluster::proxy {

class FakeLink final : public ProbedLink {
 public:
  using ProbedLink::on_closed;
  using ProbedLink::on_connected;
  using ProbedLink::on_input;
  using ProbedLink::on_sent;

  void report(const wire::ProbeReport& report, Instant now) {
    const Bytes encoded = encode(report);
    Bytes message;
    encode(wire::LinkMessage::kReport, 0, encoded.size(), message);
    on_input(message + encoded, now);
  }
  void signal(wire::LinkMessage kind, Instant now) {
    Bytes message;
    encode(kind, 1, 0, message);
    on_input(message, now);
  }

 private:
  void on_output() override {}
  void reset_socket() override {}
};

}  // namespace kvcluster::proxy
