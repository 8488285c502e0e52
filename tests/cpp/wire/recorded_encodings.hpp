// Reads the bytes that a release sends, from a file in tests/data.
#pragma once

#include <fstream>
#include <map>
#include <sstream>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/digest.hpp"

namespace kvcluster::wire {

// Returns the hexadecimal encoding of each sample, by name.
inline std::map<std::string, std::string> recorded_encodings(const std::string& file_name) {
  std::ifstream file(KV_TEST_DATA_DIR "/../data/" + file_name);
  std::map<std::string, std::string> encodings;
  for (std::string line; std::getline(file, line);) {
    if (line.starts_with('#')) continue;
    std::istringstream words(line);
    std::string name;
    words >> name;
    words >> encodings[name];
  }
  return encodings;
}

inline std::string hex(const Bytes& bytes) {
  return to_hex(std::vector<std::uint8_t>(bytes.begin(), bytes.end()));
}

}  // namespace kvcluster::wire
