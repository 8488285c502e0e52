#include "kv/commands/geo/geo_options.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kv/codec/operation_spec.hpp"
#include "kv/collection/score.hpp"
#include "kv/commands/collection/collection_options.hpp"

namespace kvcluster::kv::geo {
namespace {

using Unit = std::pair<BytesView, double>;
constexpr Unit kUnits[] = {{"M", 1}, {"KM", 1000}, {"FT", 0.3048}, {"MI", 1609.34}};
constexpr std::size_t kAreaFieldCount = 5;

Status parse_point(Arguments args, Point& point) {
  const auto longitude = parse_score(args[0]);
  const auto latitude = parse_score(args[1]);
  if (!longitude || !latitude) return invalid_argument("ERR value is not a valid float");
  point = {*longitude, *latitude};
  if (point.is_on_map()) return {};
  return invalid_argument(
      fmt::format("ERR invalid longitude,latitude pair {:f},{:f}", *longitude, *latitude));
}

Status set_size(double half_width, double half_height, BytesView unit, Search& search) {
  const auto unit_m = parse_unit(unit);
  if (!unit_m) return std::unexpected(unit_m.error());
  search.unit_m = *unit_m;
  search.area.half_width_m = half_width * *unit_m;
  search.area.half_height_m = half_height * *unit_m;
  return {};
}

Status parse_circle(Arguments args, Search& search) {
  const auto radius = parse_score(args[0]);
  if (!radius) return invalid_argument("ERR need numeric radius");
  if (*radius < 0) return invalid_argument("ERR radius cannot be negative");
  return set_size(*radius, *radius, args[1], search);
}

Status parse_box(Arguments args, Search& search) {
  const auto width = parse_score(args[0]);
  if (!width) return invalid_argument("ERR need numeric width");
  const auto height = parse_score(args[1]);
  if (!height) return invalid_argument("ERR need numeric height");
  if (*width < 0 || *height < 0) return invalid_argument("ERR height or width cannot be negative");
  return set_size(*width / 2, *height / 2, args[2], search);
}

// Consumes one of the options shared by all searches.
Status take_common_option(Arguments& args, Request& request) {
  constexpr std::pair<BytesView, std::uint8_t> kOptions[] = {
      {"WITHDIST", kWithDistance}, {"WITHHASH", kWithHash}, {"WITHCOORD", kWithPoint},
      {"ANY", kStopAtCount},       {"ASC", kNearestFirst},  {"DESC", kFarthestFirst}};
  constexpr std::uint8_t kOrders = kNearestFirst | kFarthestFirst;
  for (const auto& [name, bit] : kOptions) {
    if (!take_option(args, name)) continue;
    if ((bit & kOrders) != 0) request.flags &= kSearchFlags ^ kOrders;  // the last one wins
    request.flags |= bit;
    return {};
  }
  const auto count = take_option(args, "COUNT", 1);
  if (!count) return syntax_error();
  KV_TRY(parse_numbers(*count, request));
  if (request.numbers[0] <= 0) return invalid_argument("ERR COUNT must be > 0");
  return {};
}

// Parser state for a search command.
struct ParseState {
  Search search{};
  std::optional<BytesView> destination{};
  bool stores_distance = false;
  bool has_point = false;
  bool has_radius = false;
};

Status take_search_option(Arguments& args, ParseState& state, Request& request) {
  if (const auto member = take_option(args, "FROMMEMBER", 1)) {
    if (state.has_point) return syntax_error();
    request.flags |= kFromMember;
    state.search.member = member->front();
    return {};
  }
  if (const auto point = take_option(args, "FROMLONLAT", 2)) {
    if (request.has(kFromMember)) return syntax_error();
    state.has_point = true;
    return parse_point(*point, state.search.area.center);
  }
  if (const auto circle = take_option(args, "BYRADIUS", 2)) {
    if (request.has(kInBox)) return syntax_error();
    state.has_radius = true;
    return parse_circle(*circle, state.search);
  }
  if (const auto box = take_option(args, "BYBOX", 3)) {
    if (state.has_radius) return syntax_error();
    request.flags |= kInBox;
    return parse_box(*box, state.search);
  }
  if (state.destination && take_option(args, "STOREDIST")) {
    state.stores_distance = true;
    return {};
  }
  return take_common_option(args, request);
}

Status take_radius_option(Arguments& args, ParseState& state, Request& request) {
  for (const BytesView name : {"STORE", "STOREDIST"}) {
    const auto key = take_option(args, name, 1);
    if (!key) continue;
    if (!is_write(request.operation)) return syntax_error();
    state.destination = key->front();
    state.stores_distance = name == "STOREDIST";
    return {};
  }
  return take_common_option(args, request);
}

// `store_name` names the storing command or option in error messages.
Status finish_search(const ParseState& state, BytesView store_name, Call& call, Request& request) {
  if (state.destination && request.has(kWithOptionsMask)) {
    return invalid_argument(fmt::format(
        "ERR {} is not compatible with WITHDIST, WITHHASH and WITHCOORD options", store_name));
  }
  const bool has_count = request.numbers[0] > 0;
  if (request.has(kStopAtCount) && !has_count)
    return invalid_argument("ERR the ANY argument requires COUNT argument");
  if (has_count && !request.has(kStopAtCount | kFarthestFirst)) request.flags |= kNearestFirst;
  if (state.stores_distance) request.flags |= kWithDistance;
  const auto& [key, member, area, unit_m] = state.search;
  for (const double number : {area.center.longitude, area.center.latitude, area.half_width_m,
                              area.half_height_m, unit_m}) {
    call.scratch += score_key(number);
  }
  request.operation = state.destination ? kGeoSearchStoreCode : kGeoSearchCode;
  request.numbers[1] = call.name.starts_with("georadius") ? 1 : 0;
  if (state.destination) request.args.push_back(*state.destination);
  request.args.insert(request.args.end(), {key, member, call.scratch});
  return {};
}

}  // namespace

bool is_valid_search(const Request& request) {
  if (request.args.back().size() != kAreaFieldCount * sizeof(double)) return false;
  const Search search = decode_search(request);
  return request.numbers[0] >= 0 && search.area.center.is_on_map() &&
         search.area.half_width_m >= 0 && search.area.half_height_m >= 0 &&
         std::ranges::find(kUnits, search.unit_m, &Unit::second) != std::end(kUnits);
}

Search decode_search(const Request& request) {
  const Arguments args = std::span(request.args).last(3);
  const auto number = [&](std::size_t i) {
    return decode_score(args[2].substr(i * sizeof(double)));
  };
  return {.key = args[0],
          .member = args[1],
          .area = {.center = {number(0), number(1)},
                   .is_box = request.has(kInBox),
                   .half_width_m = number(2),
                   .half_height_m = number(3)},
          .unit_m = number(4)};
}

Result<double> parse_unit(BytesView word) {
  for (const auto& [name, meters] : kUnits) {
    if (is_option(word, name)) return meters;
  }
  return invalid_argument("ERR unsupported unit provided. please use M, KM, FT, MI");
}

Status parse_add(Call& call, Request& request) {
  Arguments args = call.args.subspan(2);
  while (!args.empty()) {
    if (take_option(args, "NX")) {
      request.flags |= flag::kIfMissing;
    } else if (take_option(args, "XX")) {
      request.flags |= flag::kIfPresent;
    } else if (take_option(args, "CH")) {
      request.flags |= flag::kCountChanged;
    } else {
      break;
    }
  }
  const bool has_conflict = request.has(flag::kIfMissing) && request.has(flag::kIfPresent);
  if (args.empty() || args.size() % 3 != 0 || has_conflict) return syntax_error();
  call.scratch.reserve(args.size() / 3 * sizeof(double));  // reallocation would invalidate views
  request.args = {call.args[1]};
  for (; !args.empty(); args = args.subspan(3)) {
    Point point;
    KV_TRY(parse_point(args, point));
    call.scratch += score_key(point_to_score(point));
    request.args.push_back(BytesView(call.scratch).substr(call.scratch.size() - sizeof(double)));
    request.args.push_back(args[2]);
  }
  return {};
}

Status parse_distance(Call& call, Request& request) {
  if (call.args.size() > 5) return syntax_error();
  const BytesView unit = call.args.size() == 5 ? call.args[4] : "M";
  KV_TRY(parse_unit(unit));
  request.args = {call.args[1], call.args[2], call.args[3], unit};
  return {};
}

Status parse_search(Call& call, Request& request) {
  ParseState state;
  if (is_write(request.operation)) state.destination = call.args[1];
  Arguments args = call.args.subspan(state.destination ? 2 : 1);
  state.search.key = args[0];
  for (args = args.subspan(1); !args.empty();) KV_TRY(take_search_option(args, state, request));
  const auto missing = [&](BytesView options) {
    return invalid_argument(
        fmt::format("ERR exactly one of {} can be specified for {}", options, call.args[0]));
  };
  if (!state.has_point && !request.has(kFromMember)) return missing("FROMMEMBER or FROMLONLAT");
  if (!state.has_radius && !request.has(kInBox)) return missing("BYRADIUS and BYBOX");
  return finish_search(state, "GEOSEARCHSTORE", call, request);
}

Status parse_radius(Call& call, Request& request) {
  ParseState state{.search = {.key = call.args[1]}};
  if (request.has(kFromMember)) {
    state.search.member = call.args[2];
  } else {
    KV_TRY(parse_point(call.args.subspan(2), state.search.area.center));
  }
  Arguments args = call.args.subspan(request.has(kFromMember) ? 3 : 4);
  KV_TRY(parse_circle(args, state.search));
  for (args = args.subspan(2); !args.empty();) KV_TRY(take_radius_option(args, state, request));
  return finish_search(state, "STORE option in GEORADIUS", call, request);
}

}  // namespace kvcluster::kv::geo
