// The payloads of RESTORE and FUNCTION RESTORE. The input is a body, which gets a valid checksum.
#include <vector>

#include "base/check.hpp"
#include "fuzz/fuzz_input.hpp"
#include "kv/map_table.hpp"
#include "kv/rdb/payload.hpp"
#include "kv/state_machine.hpp"

namespace kvcluster::kv {
namespace {

Reply send(StateMachine& state, const std::vector<BytesView>& words) {
  Bytes request;
  const auto info = encode_request(words, {}, request);
  if (!info) return Reply::error(info.error().context);
  KV_CHECK(inspect_request(request), "peers accept what a node has encoded");
  if (!info->is_write) return state.read(request);
  Bytes entry;
  StateMachine::encode_entry(1, request, entry);
  return state.apply({.index = state.applied().next(), .term = Term(1)}, entry);
}

void run(fuzz::FuzzInput input) {
  Bytes payload(input.rest());
  rdb::seal(payload);
  MapTable table;
  StateMachine state(table);
  state.apply_genesis({.index = Index(1), .term = Term(1)}, HashKey{}, "genesis");
  send(state, {"FUNCTION", "RESTORE", payload});
  send(state, {"SET", "key", "old"});
  const Digest before = state.full_digest();
  if (send(state, {"RESTORE", "key", "0", payload, "REPLACE"}).is_error()) {
    KV_CHECK(state.full_digest() == before, "a refused payload changes nothing");
    return;
  }
  const Reply dumped = send(state, {"DUMP", "key"});
  send(state, {"RESTORE", "copy", "0", std::get<BulkString>(dumped.value).bytes});
  KV_CHECK(send(state, {"DUMP", "copy"}) == dumped, "a value survives DUMP and RESTORE");
  KV_CHECK(state.recompute_state_digest() == state.digests().state, "the state hash is exact");
}

}  // namespace
}  // namespace kvcluster::kv

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  kvcluster::kv::run({data, size});
  return 0;
}
