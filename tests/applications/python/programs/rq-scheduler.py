"""Jobs that are due reach their queue once, in the order of their times."""

from datetime import timedelta

from redis import Redis
from rq import Queue
from rq_scheduler import Scheduler
from turns import HOST, PORT, check, have_the_leader_killed

JOBS = 100

connection = Redis(HOST, PORT)
scheduler = Scheduler(connection=connection)
tomorrow = scheduler.enqueue_in(timedelta(days=1), abs, -1)
for number in reversed(range(JOBS)):
    if number == JOBS // 2:
        have_the_leader_killed()
    scheduler.enqueue_in(timedelta(hours=number - JOBS), abs, number)

scheduler.run(burst=True)
queued = [job.args[0] for job in Queue(connection=connection).jobs]
left = list(scheduler.get_jobs())
check(
    queued == list(range(JOBS)) and left == [tomorrow],
    f"{len(queued)} of {JOBS} jobs queued, {len(left)} left for tomorrow",
)
