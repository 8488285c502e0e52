// GEO commands. Locations are stored in sorted sets, with geohashes as scores (geohash.hpp).
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <expected>

#include "kv/acl/user.hpp"
#include "kv/collection/collection.hpp"
#include "kv/collection/metered.hpp"
#include "kv/collection/sorted_set.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/geo/geo_options.hpp"

namespace kvcluster::kv {
namespace geo {
namespace {

using enum Command::Flag;

// Formats a distance as a string with four decimal places, even in RESP3.
Reply distance_reply(double distance) {
  constexpr int kScale = 10'000;
  const auto scaled = std::llrint(distance * kScale);
  return Reply::bulk(fmt::format("{}.{:04}", scaled / kScale, scaled % kScale));
}

Reply point_reply(std::optional<double> score) {
  if (!score) return Reply::nil_array();
  const Point point = score_to_point(*score);
  return Reply::array({Reply{point.longitude}, Reply{point.latitude}});
}

Reply geohash_reply(std::optional<double> score) {
  return score ? Reply::bulk(geohash_text(score_to_point(*score))) : Reply::nil();
}

template <Reply (*describe)(std::optional<double>)>
Reply describe_members(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kSortedSet)) return wrong_type();
  const SortedSet set(context.keyspace, collection_value(lookup));
  std::vector<Reply> replies;
  for (const BytesView member : std::span(request.args).subspan(1)) {
    replies.push_back(charged(context.meter(), describe(set.score(member))));
  }
  return Reply::array(std::move(replies));
}

Reply geodist(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kSortedSet)) return wrong_type();
  const SortedSet set(context.keyspace, collection_value(lookup));
  const auto from = set.score(request.args[1]);
  const auto to = set.score(request.args[2]);
  if (!from || !to) return Reply::nil();
  return distance_reply(distance_m(score_to_point(*from), score_to_point(*to)) /
                        *parse_unit(request.args[3]));
}

bool is_valid_distance(const Request& request) { return parse_unit(request.args[3]).has_value(); }

// --- searches ---

struct Hit {
  BytesView member;
  double score;
  double distance;             // in the unit of the search
  std::size_t original_index;  // breaks ties
};
using Hits = std::vector<Hit>;

// Scans the area cell by cell and returns at most `limit` members.
Hits scan_area(const Sequence& order, const Search& search, std::size_t limit) {
  Hits hits;
  for (const Cell& cell : search.area.cells()) {
    const double end = cell.end_score();
    const std::uint64_t first = order.rank_of(score_key(cell.first_score()));
    order.visit(Direction::kForward, first, [&](const Item& item) {
      const auto [member, score] = decode_scored_member(item);
      if (score >= end || hits.size() == limit) return false;
      if (const auto distance = search.area.distance_inside_m(score_to_point(score))) {
        metered_push(order.keyspace().meter(), hits,
                     {member, score, *distance / search.unit_m, hits.size()});
      }
      return true;
    });
  }
  return hits;
}

std::expected<Hits, Reply> find_hits(const ReadContext& context, const Request& request) {
  Search search = decode_search(request);
  const KeyLookup lookup = context.find(search.key);
  if (!lookup.live) return Hits();
  if (is_other_type(lookup, RecordType::kSortedSet)) return std::unexpected(wrong_type());
  const SortedSet set(context.keyspace, collection_value(lookup));
  if (request.has(kFromMember)) {
    const auto score = set.score(search.member);
    if (!score) return std::unexpected(Reply::error("ERR could not decode requested zset member"));
    search.area.center = score_to_point(*score);
  }
  const std::size_t count =
      request.numbers[0] == 0 ? SIZE_MAX : static_cast<std::size_t>(request.numbers[0]);
  Hits hits = scan_area(set.order(), search, request.has(kStopAtCount) ? count : SIZE_MAX);
  if (request.has(kNearestFirst | kFarthestFirst)) {
    const double sign = request.has(kNearestFirst) ? 1 : -1;
    metered_sort(context.meter(), hits, [sign](const Hit& a, const Hit& b) {
      return std::pair(sign * a.distance, a.original_index) <
             std::pair(sign * b.distance, b.original_index);
    });
  }
  hits.resize(std::min(hits.size(), count));
  return hits;
}

Reply hit_reply(Meter& meter, const Hit& hit, const Request& request) {
  if (!request.has(kWithOptionsMask)) return meter.bulk(hit.member);
  meter.charge(sizeof(Reply));
  std::vector<Reply> parts;
  parts.push_back(meter.bulk(hit.member));
  const auto add = [&](Reply part) { parts.push_back(charged(meter, std::move(part))); };
  if (request.has(kWithDistance)) add(distance_reply(hit.distance));
  if (request.has(kWithHash)) add(Reply::integer(static_cast<std::int64_t>(hit.score)));
  if (request.has(kWithPoint)) add(point_reply(hit.score));
  return Reply::array(std::move(parts));
}

Reply geosearch(const ReadContext& context, const Request& request) {
  const auto hits = find_hits(context, request);
  if (!hits) return hits.error();
  std::vector<Reply> replies = metered_reserve(context.meter(), hits->size());
  for (const Hit& hit : *hits) replies.push_back(hit_reply(context.meter(), hit, request));
  return Reply::array(std::move(replies));
}

Reply geosearchstore(const WriteContext& context, const Request& request) {
  const auto hits = find_hits(context.read_context(), request);
  if (!hits) return hits.error();
  std::vector<ScoredMember> members;
  for (const Hit& hit : *hits) {
    metered_push(context.meter(), members,
                 {hit.member, request.has(kWithDistance) ? hit.distance : hit.score});
  }
  return store_members(context, request.args[0], members);
}

// From args[5] onward, only a destination can be an arbitrary string, so no other argument can be
// mistaken for STORE.
std::vector<KeyAccess> radius_keys(Arguments args) {
  std::vector<KeyAccess> accesses = {{args[1], access::kRead}};
  for (std::size_t i = 5; i + 1 < args.size(); ++i) {
    if (is_option(args[i], "STORE") || is_option(args[i], "STOREDIST")) {
      accesses.push_back({args[++i], access::kWrite});
    }
  }
  return accesses;
}

void notify_geo_store(const KeyEvents& key) {
  key.emit('z', key.request.numbers[1] != 0 ? "georadiusstore" : "geosearchstore");
}

constexpr CommandFamily kDefinitions = {
    {{.code = Operation{149}, .read = describe_members<point_reply>, .args = kKeyAndAnyValues},
     {{"geopos", "key [member [member ...]]", kReadonly, "geo",
       "Returns the longitude and latitude of each member."}}},
    {{.code = Operation{150}, .read = describe_members<geohash_reply>, .args = kKeyAndAnyValues},
     {{"geohash", "key [member [member ...]]", kReadonly, "geo",
       "Returns the standard geohash of each member."}}},
    {{.code = Operation{151}, .read = geodist, .args = {4, 4}, .validate = is_valid_distance},
     {{"geodist", "key member member [M|KM|FT|MI]", kReadonly, "geo",
       "Returns the distance between two members.", parse_distance}}},
    {{.code = kGeoSearchCode,
      .read = geosearch,
      .args = {3, 3},
      .number_count = 1,
      .allowed_flags = kSearchFlags,
      .validate = is_valid_search},
     {{"georadius_ro",
       "key longitude latitude radius M|KM|FT|MI [ASC|DESC] [COUNT count [ANY]] [WITHCOORD] "
       "[WITHDIST] [WITHHASH]",
       kReadonly, "geo", "Returns the members within a radius of a point.", parse_radius},
      {"georadiusbymember_ro",
       "key member radius M|KM|FT|MI [ASC|DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST] "
       "[WITHHASH]",
       kReadonly, "geo", "Returns the members within a radius of a member.", parse_radius,
       kFromMember},
      {"geosearch",
       "key <FROMMEMBER member|FROMLONLAT longitude latitude> <BYRADIUS radius unit|BYBOX width "
       "height unit> [ASC|DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH]",
       kReadonly, "geo", "Returns the members inside a circle or box. The unit is M, KM, FT or MI.",
       parse_search}}},
    {{.code = kGeoSearchStoreCode,
      .write = geosearchstore,
      .args = {4, 4, KeyPositions::kFirstTwo},
      .number_count = 2,
      .allowed_flags = kSearchFlags,
      .validate = is_valid_search,
      .events = {notify_geo_store}},
     {with_key_finder(
          radius_keys,
          {"georadius",
           "key longitude latitude radius M|KM|FT|MI [ASC|DESC] [COUNT count [ANY]] [WITHCOORD] "
           "[WITHDIST] [WITHHASH] [STORE destination|STOREDIST destination]",
           kWrite | kDenyOom | kMovableKeys | kOverwrites, "geo",
           "Returns or stores the members within a radius of a point.", parse_radius}),
      with_key_finder(radius_keys,
                      {"georadiusbymember",
                       "key member radius M|KM|FT|MI [ASC|DESC] [COUNT count [ANY]] [WITHCOORD] "
                       "[WITHDIST] [WITHHASH] [STORE destination|STOREDIST destination]",
                       kWrite | kDenyOom | kMovableKeys | kOverwrites, "geo",
                       "Returns or stores the members within a radius of a member.", parse_radius,
                       kFromMember}),
      {"geosearchstore",
       "destination key <FROMMEMBER member|FROMLONLAT longitude latitude> <BYRADIUS radius "
       "unit|BYBOX width height unit> [ASC|DESC] [COUNT count [ANY]] [STOREDIST]",
       kWrite | kDenyOom | kOverwrites, "geo",
       "Stores the result of a GEOSEARCH and returns its size.", parse_search}}},
    {{.code = Operation::kZsetAdd},
     {{"geoadd", "key [NX|XX] [CH] longitude latitude member [longitude latitude member ...]",
       kWrite | kDenyOom, "geo",
       "Adds or updates locations in a sorted set. Returns the number of new members.",
       parse_add}}},
};

}  // namespace
}  // namespace geo

constexpr CommandFamily kGeoCommands = geo::kDefinitions;

}  // namespace kvcluster::kv
