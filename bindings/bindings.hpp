// Registration functions for the extension module kvcluster._core. The call order in module.cpp
// matters: a type must be registered before any binding that uses it.
#pragma once

#include <pybind11/pybind11.h>

namespace kvcluster::python {

void register_errors();
void register_backup(pybind11::module_& module);
void register_check(pybind11::module_& module);
void register_digest(pybind11::module_& module);
void register_migrate(pybind11::module_& module);
void register_raft_log(pybind11::module_& module);
void register_raft_messages(pybind11::module_& module);
void register_raft_events(pybind11::module_& module);
void register_raft_effects(pybind11::module_& module);
void register_raft_core(pybind11::module_& module);
void register_redirect(pybind11::module_& module);
void register_resp(pybind11::module_& module);
void register_scripted_cluster(pybind11::module_& module);
void register_sim(pybind11::module_& module);
void register_state(pybind11::module_& module);
void register_wal(pybind11::module_& module);
void register_node_options(pybind11::module_& module);
void register_node(pybind11::module_& module);

}  // namespace kvcluster::python
