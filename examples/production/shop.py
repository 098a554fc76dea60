"""A Django project in one file. The web server takes orders, and the worker ships them.

libpq reads the database's address and password from PGHOST, PGPORT and PGPASSWORD.
"""
import json
import os
import sys
import time

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import OperationalError, connection, models
from django.http import HttpResponse
from django.urls import path
from django.views.decorators.http import require_POST

settings.configure(
    # The ingress passes on only the domains of shop.yaml, and checks use the instance's address.
    ALLOWED_HOSTS=["*"],
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "shop"}},
    ROOT_URLCONF=__name__,
    SECURE_PROXY_SSL_HEADER=("HTTP_X_FORWARDED_PROTO", "https"),
)
application = get_wsgi_application()


class Order(models.Model):
    id = models.TextField(primary_key=True)
    is_shipped = models.BooleanField(default=False)

    class Meta:
        app_label = "shop"


def show_release(request):
    client = request.headers.get("X-Forwarded-For", "").split(",")[0]
    return HttpResponse(f"Release {os.environ['RELEASE']} for {client} over {request.scheme}\n")


def list_orders(request):
    is_shipped = dict(Order.objects.values_list("id", "is_shipped"))
    return HttpResponse(json.dumps(is_shipped) + "\n", content_type="application/json")


@require_POST
def place_order(request, order_id):
    Order.objects.get_or_create(id=order_id)
    return HttpResponse(f"Order {order_id} is stored\n", status=201)


urlpatterns = [path("", show_release), path("orders", list_orders), path("orders/<order_id>", place_order)]


def migrate():
    if Order._meta.db_table not in connection.introspection.table_names():
        with connection.schema_editor() as editor:
            editor.create_model(Order)


def work():
    while True:
        try:
            Order.objects.filter(is_shipped=False).update(is_shipped=True)
        except OperationalError as error:
            # The database restarts or moves. The next query connects again.
            print(error, file=sys.stderr)
            connection.close()
        time.sleep(1)


if __name__ == "__main__":
    {"migrate": migrate, "work": work}[sys.argv[1]]()
