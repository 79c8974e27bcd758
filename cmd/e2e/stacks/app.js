// The Node.js applications of TestStacks: node app.js STACK. stacks_app_test.go describes the requests.
// The drivers take the address and the role from PGHOST and the related variables.
const { readFileSync } = require("node:fs");
const { createInterface } = require("node:readline");

function nodePostgres() {
  const { Pool } = require("pg");
  const pool = new Pool();
  return {
    packages: ["pg"],
    read: async (id) => (await pool.query("SELECT title, stock FROM items WHERE id = $1", [id])).rows[0],
    async write(id, stock) {
      const client = await pool.connect();
      let failed = true;
      try {
        await client.query("BEGIN");
        await client.query("UPDATE items SET stock = $2 WHERE id = $1", [id, stock]);
        await client.query("COMMIT");
        failed = false;
      } finally {
        client.release(failed); // The pool closes a connection that has failed.
      }
    },
    execute: (statement) => pool.query(statement),
  };
}

function postgresJS() {
  const sql = require("postgres").default();
  return {
    packages: ["postgres"],
    read: async (id) => (await sql`SELECT title, stock FROM items WHERE id = ${id}`)[0],
    write: (id, stock) => sql.begin((tx) => tx`UPDATE items SET stock = ${stock} WHERE id = ${id}`),
    execute: (statement) => sql.unsafe(statement),
  };
}

function drizzle() {
  const { eq, sql } = require("drizzle-orm");
  const { integer, pgTable, text } = require("drizzle-orm/pg-core");
  const db = require("drizzle-orm/postgres-js").drizzle(require("postgres").default());
  const items = pgTable("items", { id: integer().primaryKey(), title: text(), stock: integer() });
  return {
    packages: ["drizzle-orm", "postgres"],
    read: async (id) => (await db.select().from(items).where(eq(items.id, id)))[0],
    write: (id, stock) => db.transaction((tx) => tx.update(items).set({ stock }).where(eq(items.id, id))),
    execute: (statement) => db.execute(sql.raw(statement)),
  };
}

function prisma() {
  const { PrismaPg } = require("@prisma/adapter-pg");
  const { PrismaClient } = require("@prisma/client");
  const db = new PrismaClient({ adapter: new PrismaPg({}) });
  return {
    packages: ["@prisma/client", "pg"],
    read: (id) => db.item.findUniqueOrThrow({ where: { id } }),
    write: (id, stock) => db.$transaction((tx) => tx.item.update({ where: { id }, data: { stock } })),
    execute: (statement) => db.$executeRawUnsafe(statement),
  };
}

const app = { "node-postgres": nodePostgres, "postgres.js": postgresJS, drizzle, prisma }[process.argv[2]]();

async function handle(verb, words) {
  if (verb === "read") {
    const { title, stock } = await app.read(Number(words[0]));
    return `${title} ${stock}`;
  }
  await (verb === "write" ? app.write(...words.map(Number)) : app.execute(words.join(" ")));
  return "done";
}

const manifest = (name) => JSON.parse(readFileSync(`${process.env.NODE_PATH}/${name}/package.json`));
console.log(app.packages.map((name) => `${name} ${manifest(name).version}`).join(", "));
createInterface(process.stdin).on("line", async (line) => {
  const [number, verb, ...words] = line.split(" ");
  const result = await handle(verb, words).catch((error) => `error: ${error} ${error.cause ?? ""}`);
  console.log(number, result.replace(/\s+/g, " "));
});
