"""The Python applications of TestStacks: app.py STACK. stacks_app_test.go describes the requests."""
import asyncio
import contextlib
import importlib.metadata
import os
import sys
from typing import Any, AsyncIterator, Callable

HOST, PORT = os.environ["PGHOST"], int(os.environ["PGPORT"])
USER, PASSWORD, DATABASE = os.environ["PGUSER"], os.environ["PGPASSWORD"], os.environ["PGDATABASE"]


def versions(*packages: str) -> str:
    return ", ".join(f"{package} {importlib.metadata.version(package)}" for package in packages)


class Asyncpg:
    """Asyncpg uses asyncpg's pool, which resets each connection that it gets back."""

    def __init__(self, reads_in_transaction: bool) -> None:
        self.reads_in_transaction = reads_in_transaction

    async def start(self) -> str:
        import asyncpg  # type: ignore
        self.pool = await asyncpg.create_pool()
        return versions("asyncpg")

    @contextlib.asynccontextmanager
    async def connection(self, in_transaction: bool) -> AsyncIterator[Any]:
        async with self.pool.acquire() as conn:
            async with conn.transaction() if in_transaction else contextlib.AsyncExitStack():
                yield conn

    async def read(self, item: int) -> str:
        async with self.connection(self.reads_in_transaction) as conn:
            row = await conn.fetchrow("SELECT title, stock FROM items WHERE id = $1", item)
        return f"{row['title']} {row['stock']}"

    async def write(self, item: int, stock: int) -> None:
        async with self.connection(in_transaction=True) as conn:
            await conn.execute("UPDATE items SET stock = $2 WHERE id = $1", item, stock)

    async def execute(self, statement: str) -> None:
        await self.pool.execute(statement)


class SQLAlchemy:
    """SQLAlchemy uses the ORM on asyncpg, with a ping before each use of a connection."""

    async def start(self) -> str:
        from sqlalchemy import Column, Integer, Text, orm, text  # type: ignore
        from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine  # type: ignore

        class Item(orm.declarative_base()):  # type: ignore
            __tablename__ = "items"
            id = Column(Integer, primary_key=True)
            title = Column(Text)
            stock = Column(Integer)

        self.model, self.text = Item, text
        self.sessions = async_sessionmaker(create_async_engine("postgresql+asyncpg://", pool_pre_ping=True))
        return versions("SQLAlchemy", "asyncpg")

    async def read(self, item: int) -> str:
        async with self.sessions() as session:
            row = await session.get_one(self.model, item)
            return f"{row.title} {row.stock}"

    async def write(self, item: int, stock: int) -> None:
        async with self.sessions.begin() as session:
            (await session.get_one(self.model, item)).stock = stock

    async def execute(self, statement: str) -> None:
        async with self.sessions.begin() as session:
            await session.execute(self.text(statement))


class Django:
    """Django uses the ORM on psycopg. A max_age of 0, its default, opens a connection for each request."""

    def __init__(self, max_age: int) -> None:
        self.max_age = max_age

    async def start(self) -> str:
        import django  # type: ignore
        from django import conf, db  # type: ignore
        database = {"ENGINE": "django.db.backends.postgresql", "HOST": HOST, "PORT": PORT, "NAME": DATABASE, "CONN_MAX_AGE": self.max_age}
        conf.settings.configure(DATABASES={"default": database}, TIME_ZONE="UTC")  # A new project has this time zone.
        django.setup()
        from django.db import models  # type: ignore

        class Item(models.Model):
            title = models.TextField()
            stock = models.IntegerField()

            class Meta:
                app_label = "shop"
                db_table = "items"

        self.db, self.items = db, Item.objects
        return versions("Django", "psycopg")

    async def request(self, view: Callable[[], Any]) -> Any:
        """request runs a view in a thread, and treats its connection as Django does around each request."""
        def handle() -> Any:
            self.db.close_old_connections()
            try:
                return view()
            finally:
                self.db.close_old_connections()
        return await asyncio.to_thread(handle)

    async def read(self, item: int) -> str:
        row = await self.request(lambda: self.items.get(id=item))
        return f"{row.title} {row.stock}"

    async def write(self, item: int, stock: int) -> None:
        await self.request(self.db.transaction.atomic(lambda: self.items.filter(id=item).update(stock=stock)))

    async def execute(self, statement: str) -> None:
        await self.request(lambda: self.db.connection.cursor().execute(statement))


async def answer(app: Any, line: str) -> None:
    number, verb, argument = line.rstrip().split(" ", 2)
    try:
        arguments: Any = [argument] if verb == "execute" else map(int, argument.split())
        result = await getattr(app, verb)(*arguments) or "done"
    except Exception as error:
        result = f"error: {error!r}"
    print(number, *result.split(), flush=True)


async def serve(app: Any) -> None:
    print(await app.start(), flush=True)
    running = set()  # The event loop keeps only weak references to its tasks.
    while line := await asyncio.to_thread(sys.stdin.readline):
        task = asyncio.create_task(answer(app, line))
        running.add(task)
        task.add_done_callback(running.discard)


APPS = {
    "asyncpg": Asyncpg(reads_in_transaction=False),
    "asyncpg-transactions": Asyncpg(reads_in_transaction=True),
    "sqlalchemy": SQLAlchemy(),
    "django": Django(max_age=0),
    "django-persistent": Django(max_age=600),
}
asyncio.run(serve(APPS[sys.argv[1]]))
