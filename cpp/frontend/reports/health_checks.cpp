#include "frontend/reports/health_checks.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <vector>

#include "frontend/reply/client_errors.hpp"
#include "frontend/reports/latency_check.hpp"
#include "frontend/reports/member_report.hpp"
#include "frontend/reports/setting_checks.hpp"
#include "frontend/reports/status_json.hpp"
#include "kv/state/cluster_settings.hpp"
#include "kv/state/eviction_policy.hpp"
#include "replica/disk_advice.hpp"

namespace kvcluster::frontend {
namespace {

using CheckScope = HealthCheck::Scope;

// A hung member stays connected, so silence counts as down. A busy member pauses for less time.
constexpr std::chrono::seconds kMaxMemberSilence{3};
constexpr std::chrono::seconds kMaxStall{10};  // writes time out after this time by default
constexpr std::uint64_t kQuotaWarningPercent = 80;
constexpr std::uint64_t kMinDiskHeadroomBytes = 512U << 20U;
constexpr std::chrono::hours kMaxBackupAge{26};         // a daily backup that may take two hours
constexpr std::chrono::minutes kMaxArchiverSilence{5};  // the archiver reports every minute
constexpr std::chrono::hours kArchiveGapWarningTime{24};
constexpr std::chrono::minutes kLimitHitWarningTime{10};

std::optional<Problem> node_not_ready(const MetricSource& source) {
  const NodeView& view = source.parts.view;
  auto reason = not_ready_reason(view);
  if (!reason) return std::nullopt;
  // The diagnosis already says that there is no leader.
  if (!not_serving_error(view) && !view.service().has_leader()) reason = view.why();
  return Problem{
      fmt::format("Node {} does not serve clients ({}).", source.status.id.value(), *reason),
      view.leader() == kNoNode || !node::accepts_commands(source.status.phase)};
}

bool is_leading(const MetricSource& source) {
  return source.status.core.leader == source.status.id;
}

MemberReport leader_report(const MetricSource& source) {
  return peer_report(source.parts, source.status.core.leader).value_or(MemberReport{});
}

std::optional<Problem> problem_of_leader(const MetricSource& source, const std::string& name) {
  const MemberReport report = leader_report(source);
  const auto found = report.problems.find(name);
  return found == report.problems.end() ? std::nullopt : std::optional(found->second);
}

// A follower cannot distinguish a stalled log from its own lag.
std::optional<Problem> cannot_commit(const MetricSource& source) {
  if (!is_leading(source)) return problem_of_leader(source, "cannot_commit");
  if (source.parts.view.service().commit_stall.length() < kMaxStall) return std::nullopt;
  const bool is_logged = source.status.core.commit_index < source.status.core.last_log.index;
  return Problem{
      fmt::format("No write has been committed for over {} s. Node {} is waiting for {}.",
                  kMaxStall.count(), source.status.id.value(),
                  is_logged ? "a majority to sync its log" : "its checkpoint"),
      true};
}

std::optional<Problem> disk_stalled(const MetricSource& source) {
  if (source.parts.view.service().sync_stall.length() < kMaxStall) return std::nullopt;
  return Problem{fmt::format("The disk of node {} has completed no sync for over {} s.",
                             source.status.id.value(), kMaxStall.count())};
}

std::optional<Problem> node_slow(const MetricSource& source) {
  if (source.status.slowness.empty()) return std::nullopt;
  return Problem{source.status.slowness};
}

std::optional<Problem> checksums_differ(const MetricSource& source) {
  if (!source.status.hash_status.differs_from_leader) return std::nullopt;
  return Problem{fmt::format("Node {} and its leader have different data at the same log index.",
                             source.status.id.value()),
                 true};
}

std::optional<Problem> member_down(const MetricSource& source) {
  std::vector<std::uint64_t> down;
  for (const MemberStatus& member : source.status.members) {
    if (is_down(source, member)) down.push_back(member.id.value());
  }
  if (down.empty()) return std::nullopt;
  return Problem{fmt::format("{} {} {} down or unreachable.", down.size() == 1 ? "Node" : "Nodes",
                             fmt::join(down, ", "), down.size() == 1 ? "is" : "are")};
}

// Three members survive a failure, so a stale list of peers is harmless from then on.
std::optional<Problem> peer_not_member(const MetricSource& source) {
  const std::vector<MemberStatus>& members = source.status.members;
  if (!source.status.cluster_began_alone || members.size() >= 3) return std::nullopt;
  for (const settings::PeerAddress& peer : source.parts.view.options().peers) {
    if (std::ranges::find(members, peer.id, &MemberStatus::id) == members.end())
      return Problem{
          fmt::format("Node {} is listed in peers, but has not joined.", peer.id.value())};
  }
  return std::nullopt;
}

// A cache is meant to fill its quota, so the size is a problem only if nothing can be evicted.
std::optional<Problem> quota_nearly_full(const MetricSource& source) {
  const StorageStatus& storage = source.status.storage;
  const std::uint64_t quota = storage.max_data_bytes;
  if (quota == 0 || storage.data_bytes < quota / 100 * kQuotaWarningPercent) return std::nullopt;
  const kv::Keyspace& keyspace = source.parts.view.state()->keyspace();
  const settings::NodeOptions& options = source.parts.view.options();
  const kv::EvictionPolicy policy(
      kv::eviction_settings(keyspace, {options.maxmemory_policy, options.eviction_databases}));
  for (kv::Database database = 0; database < kv::kDatabases; ++database) {
    if (policy.has_candidates(keyspace, database) && !storage.quota_exceeded) return std::nullopt;
  }
  // Only the leader's quota refuses writes.
  const std::string setting(kv::kMaxDataSetting);
  const std::string of_leader = leader_report(source).settings[setting];
  const bool applies = keyspace.max_data_bytes() || of_leader.empty() ||
                       of_leader == shared_settings(source)[setting];
  if (storage.data_bytes >= quota && applies)
    return Problem{"The data has reached max-data-bytes, so writes that add data fail.", true};
  return Problem{
      fmt::format("The data takes more than {} % of max-data-bytes.", kQuotaWarningPercent)};
}

std::optional<Problem> disks_full(const MetricSource& source) {
  if (!is_leading(source)) return problem_of_leader(source, "disks_full");
  const StorageStatus& storage = source.status.storage;
  const bool is_at_quota =
      storage.max_data_bytes != 0 && storage.data_bytes >= storage.max_data_bytes;
  if (!storage.quota_exceeded || is_at_quota) return std::nullopt;
  return Problem{"Writes that add data fail, because too few members have disk space.", true};
}

// Each byte of new data takes two to three bytes of disk, so the data can still grow by a third.
std::optional<Problem> disk_nearly_full(const MetricSource& source) {
  const StorageStatus& storage = source.status.storage;
  if (storage.required_disk_bytes == 0) return std::nullopt;  // not measured yet
  const std::uint64_t free = storage.free_disk_bytes;
  const std::uint64_t required = storage.required_disk_bytes;
  // Data with a small quota cannot use the usual minimum.
  const std::uint64_t quota = storage.max_data_bytes == 0 ? UINT64_MAX : storage.max_data_bytes;
  const std::uint64_t min_headroom = std::min(quota, kMinDiskHeadroomBytes);
  const std::uint64_t wanted = required + std::max(storage.data_bytes, min_headroom);
  if (free >= wanted) return std::nullopt;
  const bool is_full = free <= required;
  const kv::StateMachine* const state = source.parts.view.state();
  const bool can_delete =
      state != nullptr && replica::deleting_keys_helps(state->keyspace().sizes().keys, free,
                                                       required + (is_full ? 0 : min_headroom));
  return Problem{
      fmt::format("The disk of node {} {}has {} MiB free. Writes that add data need {} MiB, and "
                  "this warning ends at {} MiB.{}",
                  source.status.id.value(), is_full ? "is too full. It " : "", free >> 20U,
                  (required >> 20U) + 1, (wanted >> 20U) + 1,
                  can_delete ? " Deleting keys also makes room." : ""),
      is_full && (is_leading(source) || disks_full(source))};
}

struct RecordedTime {
  std::string text;
  std::chrono::seconds age;
};

// Reads a cluster setting that holds a Unix time. Returns nullopt if the setting is 0.
std::optional<RecordedTime> recorded_time(const MetricSource& source, BytesView setting) {
  const kv::StateMachine* const state = source.parts.view.state();
  const std::uint64_t seconds =
      state == nullptr ? 0 : kv::setting_count(state->keyspace(), setting);
  const std::uint64_t now = source.parts.view.wall() / 1000;
  if (seconds == 0) return std::nullopt;
  const std::chrono::seconds age(now - std::min(now, seconds));
  const std::chrono::sys_seconds time{std::chrono::seconds(now) - age};
  const auto day = std::chrono::floor<std::chrono::days>(time);
  const std::chrono::year_month_day date(day);
  const std::chrono::hh_mm_ss clock(time - day);
  return {{fmt::format("{}-{:02}-{:02} {:02}:{:02} UTC", static_cast<int>(date.year()),
                       static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()),
                       clock.hours().count(), clock.minutes().count()),
           age}};
}

std::optional<Problem> backup_too_old(const MetricSource& source) {
  const auto time = recorded_time(source, kv::kLastBackupSetting);
  if (!time || time->age <= kMaxBackupAge) return std::nullopt;
  return Problem{fmt::format("The last backup was stored at {}.", time->text)};
}

std::optional<Problem> dump_failed(const MetricSource& source) {
  const std::string error = source.parts.view.activity().saves.dump_error;
  if (error.empty()) return std::nullopt;
  return Problem{
      fmt::format("The last dump of node {} failed: {}.", source.status.id.value(), error)};
}

std::optional<Problem> redis_files_changed(const MetricSource& source) {
  const std::string path = source.parts.view.activity().changed_redis_file;
  if (path.empty()) return std::nullopt;
  return Problem{fmt::format("Another program has written to {}, and node {} has not loaded that.",
                             path, source.status.id.value())};
}

std::optional<Problem> archiver_stopped(const MetricSource& source) {
  const auto time = recorded_time(source, kv::kLastArchiveSetting);
  if (!time || time->age <= kMaxArchiverSilence) return std::nullopt;
  return Problem{fmt::format("The archiver has stored nothing since {}.", time->text)};
}

std::optional<Problem> archive_gap(const MetricSource& source) {
  const auto time = recorded_time(source, kv::kArchiveGapSetting);
  if (!time || time->age > kArchiveGapWarningTime) return std::nullopt;
  return Problem{
      fmt::format("The archive has a gap before {}, which cannot be restored.", time->text)};
}

std::optional<Problem> certificate_expiring(const MetricSource& source) {
  const NodeStatus& status = source.status;
  if (!status.tls_expires_soon) return std::nullopt;
  return Problem{fmt::format("The TLS certificate of node {} has {} full days left.",
                             status.id.value(), status.tls_days_left.value_or(0))};
}

std::optional<Problem> import_unfinished(const MetricSource& source) {
  const kv::StateMachine* const state = source.parts.view.state();
  if (state == nullptr) return std::nullopt;
  const kv::ImportRecord* const record = state->keyspace().import_state().record();
  if (record == nullptr) return std::nullopt;
  return Problem{
      fmt::format("An import has not finished, so the data may be incomplete. Its state is '{}'.",
                  record->state_name(state->cluster_time()))};
}

std::optional<Problem> limits_hit(const MetricSource& source) {
  std::vector<BytesView> limits;
  for (const auto& [limit, time] : source.parts.stats.last_limit_hits) {
    // Port scanners hit the limits that apply before authentication.
    if (limit.starts_with("unauthenticated_") || limit == "handshake_time") continue;
    if (source.parts.view.now() - time < kLimitHitWarningTime) limits.push_back(limit);
  }
  if (limits.empty()) return std::nullopt;
  return Problem{fmt::format("Clients of node {} hit these limits in the last {} minutes: {}.",
                             source.status.id.value(), kLimitHitWarningTime.count(),
                             fmt::join(limits, ", "))};
}

std::optional<Problem> first_password(const MetricSource& source) {
  const kv::StateMachine* const state = source.parts.view.state();
  const std::string text = state == nullptr ? "" : source.parts.inherited.count(*state);
  if (text.empty()) return std::nullopt;
  return Problem{
      fmt::format("Node {} has got its first password. {}", source.status.id.value(), text)};
}

std::optional<Problem> upgrade_unfinished(const MetricSource& source) {
  const node::Upgrade upgrade = source.parts.view.upgrade();
  // A node that is catching up may not have applied the entry that raised the level.
  if (upgrade.next == upgrade.level || not_ready_reason(source.parts.view)) return std::nullopt;
  return Problem{
      fmt::format("An upgrade has not been finished. The cluster uses feature level {} of {}.",
                  upgrade.level, upgrade.next)};
}

constexpr HealthCheck kHealthChecks[] = {
    {"node_not_ready", CheckScope::kNode, node_not_ready,
     "Follow the advice above, if there is any. Wait if the node is joining or catching up. "
     "Otherwise check the other nodes first: if they have a leader, only this node is cut off. If "
     "they have none, start or reconnect a majority of the members. If a majority is lost for "
     "good, see docs/runbooks/lost-quorum.md."},
    {"cannot_commit", CheckScope::kLeader, cannot_commit,
     "Check the disks of the members, and the network between them."},
    {"disk_stalled", CheckScope::kNode, disk_stalled,
     "Check that disk, and the kernel's log. The node recovers by itself once its disk responds."},
    {"checksums_differ", CheckScope::kNode, checksums_differ,
     "Start all members, so that a majority decides which data is right. Read the log of a node "
     "that then stops. See docs/runbooks/lost-quorum.md#directories-that-contradict-each-other."},
    {"member_down", CheckScope::kCluster, member_down, "Restart the node, or check its network."},
    {"peer_not_member", CheckScope::kNode, peer_not_member,
     "Start that node with an empty data directory and read its log, or remove it from peers."},
    {"node_slow", CheckScope::kNode, node_slow,
     "Look for packet loss, a CPU limit, swapping or other load on that host."},
    {"slow_requests", CheckScope::kNode, slow_requests,
     "Remove that cause. For more detail, run CONFIG SET latency-monitor-threshold 100, and later "
     "LATENCY DOCTOR on that node."},
    {"settings_differ", CheckScope::kCluster, settings_differ,
     "Give all members the same values. A new leader applies its own, so it may evict keys or "
     "refuse requests. Repeat a CONFIG SET that a member has missed, or has lost in a restart."},
    {"passwords_differ", CheckScope::kCluster, passwords_differ,
     "Give all members the same password. Otherwise clients cannot switch to another member."},
    {"no_peer_secret", CheckScope::kNode, no_peer_secret,
     "Restart the members one at a time with the same peer-secret-file and with plain-peers. Then "
     "restart each one without plain-peers. Until then, no new or emptied member can join. See "
     "docs/runbooks/rotating-secrets.md."},
    {"extra_passwords", CheckScope::kNode, extra_passwords,
     "Finish the rotation, if one is in progress. Otherwise list the hashes with ACL GETUSER "
     "default, and remove each extra one with ACL SETUSER default !HASH. Keep the hash that "
     "`printf %s PASSWORD | sha256sum` prints for the configured password."},
    {"first_password", CheckScope::kNode, first_password, kInheritedStateAdvice},
    {"setting_overridden", CheckScope::kNode, setting_overridden,
     "Restart the node with the stored value, or store the node's value with CONFIG SET."},
    {"upgrade_unfinished", CheckScope::kCluster, upgrade_unfinished,
     "Once all members run the new version, run `kvcluster upgrade finish`. You cannot downgrade "
     "afterwards."},
    {"quota_nearly_full", CheckScope::kCluster, quota_nearly_full,
     "Delete data (INFO persistence shows the size of each kind), or raise the quota with CONFIG "
     "SET maxmemory."},
    {"disks_full", CheckScope::kLeader, disks_full,
     "Make room on the full disks, or start a member that is down."},
    {"disk_nearly_full", CheckScope::kNode, disk_nearly_full,
     "Enlarge the disk, or delete files outside the node's data directory."},
    {"backup_too_old", CheckScope::kCluster, backup_too_old,
     "Check the backup job. If backups were ended on purpose, run CONFIG SET last-backup-time 0."},
    {"dump_failed", CheckScope::kNode, dump_failed, "Remove the cause, and run SAVE on that node."},
    {"redis_files_changed", CheckScope::kNode, redis_files_changed, kRedisFilesAdvice},
    {"archiver_stopped", CheckScope::kCluster, archiver_stopped,
     "Check the log of `kvcluster archive`, and restart it. If it was stopped on purpose, run "
     "CONFIG SET last-archive-time 0."},
    {"archive_gap", CheckScope::kCluster, archive_gap,
     "Run `kvcluster backup list ARCHIVE` to see what can be restored, and find the cause in the "
     "archiver's log. Then run CONFIG SET last-archive-gap-time 0."},
    {"certificate_expiring", CheckScope::kNode, certificate_expiring,
     "Renew the certificate, such as with `kvcluster init --renew`, and replace it and its key. "
     "The node reloads them without a restart."},
    {"import_unfinished", CheckScope::kCluster, import_unfinished,
     "Let `kvcluster import` finish, or run it again. To keep the data as it is, run "
     "`kvcluster import --finish`."},
    {"limits_hit", CheckScope::kNode, limits_hit,
     "The node's log names the user, the command and the setting. Change the request or raise the "
     "limit. CONFIG RESETSTAT on that node clears this warning."},
};

}  // namespace

std::span<const HealthCheck> health_checks() { return kHealthChecks; }

bool are_writes_stalled(const Parts& parts) {
  if (parts.view.service().commit_stall.length() >= kMaxMemberSilence) return true;
  const auto leader = peer_report(parts, parts.view.leader());
  return leader && leader->problems.contains("cannot_commit");
}

bool is_down(const MetricSource& source, const MemberStatus& member) {
  if (!member.connected) return true;
  // Only the leader has Raft's view of its peers.
  if (const raft::PeerStatus* const peer = peer_status(source.status, member.id))
    return !peer->recently_active && peer->silence >= kMaxMemberSilence;
  return source.parts.presence.silence(member.id) >= kMaxMemberSilence;
}

}  // namespace kvcluster::frontend
