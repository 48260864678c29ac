from django.conf import settings
from site_of_test import ENTRY, OTHER, passed, url

backend = "django.core.cache.backends.redis.RedisCache"
settings.configure(
    CACHES={name: {"BACKEND": backend, "LOCATION": url(port)} for name, port in [("default", ENTRY), ("other", OTHER)]},
    SECRET_KEY="of this test",
)

from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import caches

cache, other = caches["default"], caches["other"]
assert cache.add("visits", 1) and not other.add("visits", 9)
assert other.incr("visits") == 2 and cache.touch("visits", 60) and cache.delete("visits")
passed("add, incr, touch and delete")

values = {f"key{number}": number for number in range(100)}
for timeout in [300, None]:
    cache.set_many(values, timeout)
    assert other.get_many(values) == cache.get_many(values) == values
    cache.delete_many(values)
    assert other.get_many(values) == {}
passed("set_many, get_many and delete_many")

session = SessionStore()
session["user"] = "ada"
session.save()
assert SessionStore(session.session_key)["user"] == "ada"
passed("sessions")
