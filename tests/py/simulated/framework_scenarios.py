"""Applications of three frameworks, which test_frameworks.py runs in a pytest of their own.

Each handles three orders under faults, and must work again afterwards. With `is_strict`, each order
must also count exactly once, which none of them guarantees.
"""

import asyncio
import contextlib

import pytest
import redis
import redis.asyncio
from redis.asyncio.retry import Retry
from redis.backoff import ConstantBackoff

pytestmark = [pytest.mark.kv_seeds(100), pytest.mark.parametrize("is_strict", [False, True])]


def check(kv_sim, is_strict):
    assert not is_strict or kv_sim.client().get("orders") == b"4"


def test_fastapi(kv_sim, is_strict):
    from fastapi import FastAPI
    from fastapi.testclient import TestClient

    @contextlib.asynccontextmanager
    async def lifespan(app):
        retry = Retry(ConstantBackoff(0.1), 100)
        async with redis.asyncio.from_url(kv_sim.url, retry=retry) as app.state.redis:
            yield

    app = FastAPI(lifespan=lifespan)

    @app.post("/orders")
    async def order():
        return await app.state.redis.incr("orders")

    @app.get("/orders")
    def count():
        return int(kv_sim.client(timeout=60).get("orders"))

    with TestClient(app) as client:
        kv_sim.inject_random_faults()
        for _ in range(3):
            assert client.post("/orders").json() <= client.get("/orders").json()
        kv_sim.recover()
        assert client.post("/orders").json() >= 4
    check(kv_sim, is_strict)


def test_saq(kv_sim, is_strict):
    import saq

    async def order(context):
        return await context["worker"].queue.redis.incr("orders")

    async def work():
        await saq.Worker(saq.Queue.from_url(kv_sim.url), [("order", order)], concurrency=2).start()

    async def submit():
        queue = saq.Queue.from_url(kv_sim.url)
        kv_sim.inject_random_faults()
        for _ in range(3):
            with contextlib.suppress(redis.RedisError):
                await queue.enqueue("order")
        await asyncio.sleep(10)
        kv_sim.recover()
        worker.restart()  # It may wait for ever on a dead host.
        await asyncio.sleep(1)  # Its first sweep would abort a job that it has just taken.
        await queue.disconnect()
        assert await queue.apply("order", timeout=60, poll_interval=0.5) >= 1
        await queue.disconnect()

    worker = kv_sim.spawn(work, restartable=True)
    asyncio.run(submit())
    check(kv_sim, is_strict)


def test_celery(kv_sim, is_strict):
    from celery import Celery

    def order():
        return kv_sim.client(timeout=60).incr("orders")

    def create_app():
        app = Celery(broker=kv_sim.url, backend=kv_sim.url, set_as_current=False)
        app.conf.update(broker_transport_options={"socket_timeout": 5}, redis_socket_timeout=5)
        app.conf.update(worker_hijack_root_logger=False, worker_redirect_stdouts=False)
        app.task(name="order", shared=False)(order)
        return app

    def work():
        create_app().Worker(pool="solo", hostname="worker", quiet=True).start()

    worker = kv_sim.spawn(work, restartable=True)
    kv_sim.inject_random_faults()
    with create_app() as app:
        for _ in range(3):
            with contextlib.suppress(Exception):  # kombu also raises AttributeError.
                app.send_task("order", ignore_result=True)
    kv_sim.sleep(10)
    kv_sim.recover()
    with create_app() as app:
        assert app.send_task("order").get(timeout=60) >= 1
    assert not worker.done
    check(kv_sim, is_strict)
