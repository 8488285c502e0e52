"""All demonstrations, in the order in which `kvcluster demo all` runs them."""

from kvcluster.learn.demo.basic import BasicDemo
from kvcluster.learn.demo.chat import ChatDemo
from kvcluster.learn.demo.concurrent import ConcurrentDemo
from kvcluster.learn.demo.failover import FailoverDemo
from kvcluster.learn.demo.proxy import ProxyDemo
from kvcluster.learn.demo.recovery import RecoveryDemo
from kvcluster.learn.demo.replication import ReplicationDemo

DEMOS = (
    BasicDemo,
    ReplicationDemo,
    FailoverDemo,
    RecoveryDemo,
    ConcurrentDemo,
    ProxyDemo,
    ChatDemo,
)
