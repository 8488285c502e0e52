"""States what the shop promises. `pytest demo/shop` passes for `Shop`, and finds each bug."""

import pytest
from bugs import ExpiredLock, LostJob, RepeatedDecrement, RepeatedJob
from shop import Shop

pytestmark = pytest.mark.kv_seeds(200)


def run_three(kv_sim, work, **options):
    """Runs `work(1)`, `work(2)` and `work(3)` concurrently, under random faults."""
    kv_sim.inject_random_faults()
    tasks = [kv_sim.spawn(work, number, **options) for number in (1, 2, 3)]
    results = [task.result() for task in tasks]
    kv_sim.recover()
    return results


@pytest.mark.parametrize("shop_type", [Shop, RepeatedDecrement])
def test_each_sale_takes_one_item(kv_sim, shop_type):
    def buyer(number):
        shop = shop_type(kv_sim.url)
        return sum(shop.sell(f"order-{number}-{each}") for each in range(3))

    client = kv_sim.client()
    client.set("stock", 8)
    sold = sum(run_three(kv_sim, buyer))
    assert (sold, int(client.get("stock"))) == (8, 0)


@pytest.mark.parametrize("shop_type", [Shop, ExpiredLock])
def test_no_deposit_is_lost(kv_sim, shop_type):
    def customer(number):
        shop = shop_type(kv_sim.url)
        for _ in range(2):
            shop.deposit(10)

    run_three(kv_sim, customer)
    assert int(kv_sim.client().get("balance")) == 60


@pytest.mark.parametrize("shop_type", [Shop, LostJob, RepeatedJob])
def test_each_job_ships_one_parcel(kv_sim, shop_type):
    def worker(number):
        shop_type(kv_sim.url).ship_all(f"worker-{number}")

    jobs = [f"job-{number}" for number in range(6)]
    client = kv_sim.client(decode_responses=True)
    client.rpush("jobs", *jobs)
    run_three(kv_sim, worker, restartable=True)
    assert client.hgetall("parcels") == dict.fromkeys(jobs, "1")
