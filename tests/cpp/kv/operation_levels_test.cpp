// Pins the feature level of every operation and option. The rows of a released level never change.
#include <gtest/gtest.h>

#include <map>
#include <utility>

#include "kv/codec/operation_spec.hpp"

namespace kvcluster::kv {
namespace {

// The code of each operation that a level added or extended, and the flag bits that it added.
using LevelAdditions = std::map<unsigned, unsigned>;

const LevelAdditions kFirstAdditions = {
    {1, 0x00},   {2, 0x00},   {3, 0x00},   {4, 0x00},   {5, 0x00},   {6, 0x03},   {7, 0x00},
    {8, 0x00},   {9, 0x00},   {10, 0x00},  {11, 0x00},  {12, 0x00},  {13, 0x00},  {14, 0x00},
    {16, 0x00},  {19, 0x00},  {20, 0x00},  {21, 0x03},  {22, 0x00},  {23, 0x00},  {24, 0x00},
    {25, 0x01},  {26, 0x00},  {27, 0x07},  {28, 0x00},  {32, 0xF7},  {33, 0x00},  {34, 0x00},
    {35, 0x37},  {36, 0x00},  {37, 0x0B},  {38, 0x00},  {39, 0x00},  {40, 0x00},  {41, 0xF3},
    {42, 0x00},  {43, 0x00},  {44, 0x00},  {45, 0x03},  {47, 0x00},  {48, 0x10},  {49, 0x10},
    {50, 0x00},  {51, 0x00},  {52, 0x00},  {53, 0x00},  {54, 0x07},  {55, 0x00},  {56, 0x00},
    {57, 0x00},  {58, 0x00},  {59, 0x00},  {60, 0x10},  {61, 0x00},  {62, 0x00},  {63, 0x00},
    {66, 0x11},  {67, 0x00},  {68, 0x00},  {69, 0x00},  {70, 0x00},  {71, 0x01},  {72, 0x00},
    {73, 0x00},  {74, 0x28},  {75, 0x49},  {76, 0x00},  {77, 0x01},  {78, 0x00},  {79, 0x00},
    {80, 0x09},  {81, 0x49},  {82, 0xF3},  {83, 0x49},  {84, 0x76},  {85, 0x76},  {86, 0x00},
    {87, 0x49},  {88, 0x00},  {89, 0x00},  {90, 0x00},  {91, 0x00},  {92, 0xFF},  {93, 0x00},
    {94, 0x00},  {95, 0x00},  {96, 0x06},  {97, 0x01},  {98, 0x00},  {99, 0x00},  {100, 0x12},
    {101, 0x01}, {102, 0x00}, {104, 0x00}, {105, 0x00}, {106, 0x00}, {107, 0x00}, {108, 0x10},
    {109, 0x00}, {110, 0x00}, {111, 0x00}, {112, 0x02}, {113, 0x00}, {114, 0x00}, {115, 0x00},
    {116, 0x01}, {117, 0x00}, {118, 0x00}, {119, 0x00}, {120, 0xF7}, {121, 0x0B}, {122, 0x37},
    {123, 0x08}, {124, 0x01}, {125, 0x00}, {126, 0x00}, {128, 0x00}, {129, 0x05}, {130, 0x01},
    {131, 0x03}, {132, 0x00}, {133, 0x03}, {134, 0x01}, {135, 0x00}, {136, 0x00}, {137, 0x00},
    {138, 0x00}, {139, 0x01}, {140, 0x01}, {141, 0x06}, {142, 0x76}, {143, 0x76}, {144, 0x04},
    {145, 0x00}, {146, 0x07}, {147, 0x00}, {148, 0x00}, {149, 0x00}, {150, 0x00}, {151, 0x00},
    {152, 0xFF}, {153, 0x00}, {154, 0x07}, {158, 0x06}, {159, 0x04}, {160, 0x00}, {161, 0x00},
    {163, 0x00}, {166, 0x02}, {167, 0x03}, {168, 0x00}, {169, 0x00}, {170, 0x00}, {171, 0x00},
    {176, 0x03}, {180, 0x00}, {181, 0x00}};
const LevelAdditions kSecondAdditions = {{32, 0x08}, {112, 0x01}, {182, 0xFF}};
const LevelAdditions kSixthAdditions = {{183, 0x00}};

// Returns the first level that has the operation and all of `flags`, or 0.
int pinned_level(unsigned code, unsigned flags) {
  for (const auto& [level, additions] :
       {std::pair(1, &kFirstAdditions), {2, &kSecondAdditions}, {6, &kSixthAdditions}}) {
    if (!additions->contains(code)) continue;
    flags &= ~additions->at(code);
    if (flags == 0) return level;
  }
  return 0;
}

int declared_level(unsigned code, unsigned flags) {
  const OperationSpec* const spec = find_operation(static_cast<Operation>(code));
  if (spec == nullptr || (spec->allowed_flags & flags) != flags) return 0;
  Request request{.operation = spec->code, .flags = static_cast<std::uint8_t>(flags)};
  request.args.resize(spec->args.min);
  // info_of() requires a valid request, and empty arguments are not valid for every operation.
  if (spec->validate == nullptr) return info_of(request).level;
  return spec->level == nullptr ? kFirstLevel : spec->level(request);
}

TEST(OperationLevels, EveryOperationAndOptionKeepsItsLevel) {
  for (unsigned code = 0; code <= UINT8_MAX; ++code) {
    for (unsigned flags = 0; flags <= UINT8_MAX; ++flags) {
      ASSERT_EQ(declared_level(code, flags), pinned_level(code, flags))
          << "operation " << code << " with flags " << flags;
    }
  }
}

}  // namespace
}  // namespace kvcluster::kv
