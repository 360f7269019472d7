"""once_on_redis, and the engine on Redis."""
