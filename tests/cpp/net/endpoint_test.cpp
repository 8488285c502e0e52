#include "base/endpoint.hpp"

#include <gtest/gtest.h>

#include "net/ip_address.hpp"

namespace kvcluster::net {
namespace {

TEST(Endpoint, ParsesHostAndPort) {
  EXPECT_EQ(parse_endpoint("localhost:9001"), (Endpoint{"localhost", 9001}));
}

TEST(Endpoint, ParsesBracketedIpv6) {
  EXPECT_EQ(parse_endpoint("[::1]:9001"), (Endpoint{"::1", 9001}));
}

TEST(Endpoint, RoundTrip) {
  for (const char* text : {"127.0.0.1:9001", "[::1]:65535"}) {
    EXPECT_EQ(parse_endpoint(text)->text(), text);
  }
}

TEST(Endpoint, RejectsUnbracketedIpv6) { EXPECT_FALSE(parse_endpoint("::1:9001")); }

TEST(Endpoint, RejectsMissingPort) {
  EXPECT_FALSE(parse_endpoint("localhost"));
  EXPECT_FALSE(parse_endpoint("localhost:"));
}

TEST(Endpoint, RejectsMissingHost) {
  EXPECT_FALSE(parse_endpoint(":9001"));
  EXPECT_FALSE(parse_endpoint("[]:9001"));
}

TEST(Endpoint, RejectsInvalidPort) {
  for (const char* text : {"h:0", "h:65536", "h:-1", "h:+1", "h: 1", "h:1x", "h:99999999999"}) {
    EXPECT_FALSE(parse_endpoint(text)) << text;
  }
}

TEST(Endpoint, SourceAddressIsIpv4HostOrIpv6Prefix) {
  EXPECT_EQ(source_address("10.0.0.7:41234"), "10.0.0.7");
  EXPECT_EQ(source_address("[::ffff:10.0.0.7]:41234"), "10.0.0.7");
  EXPECT_EQ(source_address("[2001:db8:1:2:3:4:5:6]:41234"), "2001:db8:1:2::/64");
  EXPECT_EQ(source_address("[2001:db8:1:2:ffff::1]:9"), "2001:db8:1:2::/64");
}

}  // namespace
}  // namespace kvcluster::net
