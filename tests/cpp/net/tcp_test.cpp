#include "net/tcp.hpp"

#include <gtest/gtest.h>

#include <asio/io_context.hpp>
#include <chrono>
#include <thread>

namespace kvcluster::net {
namespace {

// The kernel measures this time, so the test cannot replace the clock.
TEST(TimeSinceSending, IncludesTheTimeInTheAcceptQueue) {
  using asio::ip::tcp;
  using Clock = std::chrono::steady_clock;
  constexpr Duration kAge = std::chrono::milliseconds(30);
  asio::io_context io;
  tcp::acceptor acceptor(io, {asio::ip::address_v4::loopback(), 0});
  tcp::socket older(io);
  tcp::socket newer(io);
  const auto begin = Clock::now();
  older.connect(acceptor.local_endpoint());
  newer.connect(acceptor.local_endpoint());
  while (time_since_sending(newer) < 2 * kAge) {
    ASSERT_LT(Clock::now() - begin, std::chrono::seconds(10));
    std::this_thread::yield();
  }
  older.send(asio::buffer("PING"));

  tcp::socket accepted = acceptor.accept();
  const Duration age = time_since_sending(accepted);
  EXPECT_GE(age, kAge);
  EXPECT_LE(age, Clock::now() - begin);
}

}  // namespace
}  // namespace kvcluster::net
