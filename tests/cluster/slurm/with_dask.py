"""dask-jobqueue, used as its documentation describes."""
from dask.distributed import Client
from dask_jobqueue import SLURMCluster

with SLURMCluster(
    cores=1,
    memory="1GB",
    queue="main",
    walltime="00:10:00",
    log_directory="logs",
    interface="lo",
    scheduler_options={"dashboard_address": "127.0.0.1:0"},
) as cluster, Client(cluster) as client:
    cluster.scale(2)
    client.wait_for_workers(2)
    print("sum", sum(client.gather(client.map(lambda x: x * x, range(10)))))
