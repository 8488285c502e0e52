// The extension module kvcluster._core, with one submodule per topic. Applications should use the
// typed wrappers in python/kvcluster/ instead.
#include <pybind11/pybind11.h>

#include "bindings.hpp"

PYBIND11_MODULE(_core, module) {
  namespace python = kvcluster::python;
  module.doc() = "Raw native types. Use the wrappers of the same names in kvcluster.native.";
  python::register_errors();

  auto digest = module.def_submodule("digest", "BLAKE2b and the hashes built on it.");
  python::register_digest(digest);

  auto raft = module.def_submodule("raft", "The Raft core and its value types.");
  python::register_raft_log(raft);
  python::register_raft_messages(raft);
  python::register_raft_events(raft);
  python::register_raft_effects(raft);
  python::register_raft_core(raft);

  auto resp = module.def_submodule("resp", "The framing of the Redis protocol.");
  python::register_resp(resp);

  auto sim = module.def_submodule("sim", "Deterministic cluster simulation.");
  python::register_sim(sim);
  python::register_scripted_cluster(sim);
  python::register_redirect(sim);

  auto state = module.def_submodule("state", "Commands and the state machine.");
  python::register_state(state);

  auto wal = module.def_submodule("wal", "The write-ahead log.");
  python::register_wal(wal);

  auto backup = module.def_submodule("backup", "Backup verification and restore.");
  python::register_backup(backup);

  auto migrate = module.def_submodule("migrate", "Conversion of RDB files to commands.");
  python::register_migrate(migrate);

  auto check = module.def_submodule("check", "The linearizability checker.");
  python::register_check(check);

  auto node = module.def_submodule("node", "An in-process node.");
  python::register_node_options(node);
  python::register_node(node);
}
