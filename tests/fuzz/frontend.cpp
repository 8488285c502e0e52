// Fuzzes one client connection, which may claim to be the stream of a proxy. For any input and any
// chunking, every request must get a well-formed reply.
#include "fuzz/fuzz_connection.hpp"
#include "fuzz/fuzz_input.hpp"

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  kvcluster::fuzz::FuzzInput input(data, size);
  kvcluster::frontend::FuzzConnection connection(input.flag());
  const std::size_t chunk_size = std::size_t{input.byte()} + 1;
  const std::uint8_t outcome = input.byte();
  while (!input.at_end())
    kvcluster::frontend::check_output(connection.send(input.raw(chunk_size), outcome));
  return 0;
}
