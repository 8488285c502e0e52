#include "proxy/check_result.hpp"

#include <gtest/gtest.h>

namespace kvcluster::proxy {
namespace {

TEST(Readiness, WaitsForTheFirstLineOfTheBody) {
  const BytesView response = "HTTP/1.1 503 Service Unavailable\r\nA: b\r\n\r\nno leader\n";
  for (std::size_t size = 0; size < response.size(); ++size)
    EXPECT_FALSE(parse_readiness(response.substr(0, size), false)) << size;
  EXPECT_EQ(parse_readiness(response, false)->outcome, Outcome::kNotReady);
  EXPECT_EQ(parse_readiness(response, false)->detail, "no leader");
}

TEST(Readiness, PassesOnlyWithStatus200) {
  EXPECT_EQ(parse_readiness("HTTP/1.0 200 OK\r\n\r\n", true)->outcome, Outcome::kPassed);
  EXPECT_EQ(parse_readiness("HTTP/1.1 404 Not Found\r\n\r\n<html>\n", true)->detail,
            "/readyz returned 404 Not Found");
  for (const BytesView other : {"", "HTTP/1.", "HTTP/1.1 200", "-ERR unknown command\r\n\r\n"})
    EXPECT_EQ(parse_readiness(other, true)->outcome, Outcome::kUnanswered) << other;
}

TEST(Readiness, HasTheOfferOfItsHeaderWhetherOrNotTheNodeIsReady) {
  const auto offer = [](const Bytes& rest) {
    return parse_readiness("HTTP/1.1 " + rest, true)->offer;
  };
  const wire::StreamOffer expected{"ab", 7, Index(9)};
  EXPECT_EQ(offer("200 OK\r\nKvcluster-Streams: 1 ab 7 9\r\nA: b\r\n\r\n"), expected);
  EXPECT_EQ(offer("503 No\r\nA: b\r\nKvcluster-Streams: 1 ab 7 9\r\n\r\nno leader\n"), expected);
  EXPECT_FALSE(offer("200 OK\r\nKvcluster-Streams: 2 ab 7 9\r\n\r\n"));
  EXPECT_FALSE(offer("200 OK\r\nKvcluster-Streams: 1 ab 7\r\n9\r\n\r\n"));
  EXPECT_FALSE(offer("200 OK\r\n\r\nKvcluster-Streams: 1 ab 7 9\r\n")) << "that is the body";
}

TEST(Readiness, ReasonIsShortAndPrintable) {
  EXPECT_EQ(printable_line("a\x1b[2J\x7f\xc2\x9b\rb"), "a?[2J???");
  EXPECT_EQ(printable_line(Bytes(5000, 'x')).size(), 400);
}

}  // namespace
}  // namespace kvcluster::proxy
