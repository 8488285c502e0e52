#include "frontend/admin/peer_queries.hpp"

#include <utility>
#include <vector>

#include "base/codec.hpp"
#include "frontend/admin/admin_commands.hpp"
#include "frontend/admin/client_queries.hpp"

namespace kvcluster::frontend {

HandlerResult query_peers(const Presence& presence, Args words,
                          RequestSubmitter::Transform finish) {
  if (!presence.has_reachable_peers()) return finish(kv::Reply::array({}));
  Bytes body;
  for (const BytesView word : words) Encoder(body).bytes(word);
  return PeerQuery{Slice::of(std::move(body)), std::move(finish)};
}

void submit_peer_query(const CommandCall& call, PeerQuery query, Presence& presence) {
  const std::uint64_t id =
      call.submitter.defer({.pauses_input = true, .request_bytes = query.body.size()});
  call.submitter.transform(id, std::move(query.finish));
  presence.query(id, std::move(query.body));
}

kv::Reply answer_peer_query(Parts& parts, BytesView body) {
  Decoder in(body);
  std::vector<BytesView> words = {in.bytes()};
  while (in.ok() && !in.finished()) words.push_back(in.bytes());
  if (!in.ok()) return kv::Reply::error("ERR syntax error");
  const Args args = Args(words).subspan(1);
  if (words[0] == kSlowlogQuery) return answer_slowlog_query(parts.stats.slow_log, args);
  if (words[0] == kConfigQuery) return set_node_settings(parts.view, args);
  if (words[0] == kFailoverQuery) return answer_failover_query(parts.view, words.back());
  return answer_client_query(parts.view, parts.registry, words);
}

}  // namespace kvcluster::frontend
