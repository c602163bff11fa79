/**
 * One side of `bench/open.ts`: `node store.mjs LIBRARY FOLDER [fill COUNT | get]`. LIBRARY is `sqlite`, or
 * the path of a build's `index.js`. Without a task, the process measures one round for each line of stdin.
 *
 * The file is plain JavaScript without Effect, so that SQLite's process loads nothing that it does not need.
 */
import { createInterface } from "node:readline"

const [library, folder, task, fillCount] = process.argv.slice(2)
const value = Buffer.alloc(1_024, 7)
const rangeCount = 100
const keyAt = (place) => `key/${String(place).padStart(9, "0")}`

async function openSealog() {
  const { open } = await import(library)
  const store = await open({ directory: `${folder}/data`, kekFile: `${folder}/kek` })
  const put = (key) => store.put(key, value)
  return {
    put,
    putAll: (keys) => Promise.all(keys.map(put)),
    get: (key) => store.get(key),
    range: async (from) => (await store.range({ from, limit: rangeCount })).entries,
    close: store.close
  }
}

async function openSqlite() {
  const { DatabaseSync } = await import("node:sqlite")
  const database = new DatabaseSync(`${folder}/data.sqlite`)
  database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
    CREATE TABLE IF NOT EXISTS kv (key TEXT PRIMARY KEY, value BLOB)`)
  const upsert = database.prepare(
    "INSERT INTO kv VALUES (?, ?) ON CONFLICT DO UPDATE SET value = excluded.value"
  )
  const select = database.prepare("SELECT value FROM kv WHERE key = ?")
  const list = database.prepare("SELECT key, value FROM kv WHERE key >= ? ORDER BY key LIMIT ?")
  let putCount = 0
  const put = (key) => {
    // SQLite does not write a row whose bytes are unchanged.
    value.writeUInt32LE(++putCount)
    value.writeUInt32LE(process.pid, 4)
    upsert.run(key, value)
  }
  return {
    put,
    putAll: (keys) => {
      database.exec("BEGIN")
      for (const key of keys) put(key)
      database.exec("COMMIT")
    },
    get: (key) => select.get(key),
    range: (from) => list.all(from, rangeCount),
    close: () => database.close()
  }
}

const store = await (library === "sqlite" ? openSqlite() : openSealog())

const calls = {
  put: store.put,
  get: async (key) => {
    if ((await store.get(key)) === undefined) throw new Error(`${key} is missing`)
  },
  range: async (key) => {
    if ((await store.range(key)).length !== rangeCount) throw new Error(`${key} has a short range`)
  }
}

async function fill(keyCount) {
  for (let from = 0; from < keyCount; from += 1_000) {
    const length = Math.min(1_000, keyCount - from)
    await store.putAll(Array.from({ length }, (_, at) => keyAt(from + at)))
  }
}

/** Each caller repeats the call on random keys. Returns the elapsed and the CPU time for each call. */
async function repeat(call, keyCount, callerCount, millis) {
  const [cpu, start] = [process.cpuUsage(), performance.now()]
  let count = 0
  const caller = async () => {
    for (; performance.now() - start < millis; count++)
      await call(keyAt(Math.floor(Math.random() * (keyCount - rangeCount + 1))))
  }
  await Promise.all(Array.from({ length: callerCount }, caller))
  const { system, user } = process.cpuUsage(cpu)
  return { time: ((performance.now() - start) * 1_000) / count, cpu: (system + user) / count }
}

if (task === "fill") await fill(Number(fillCount))
else if (task === "get") await calls.get(keyAt(0))
else {
  for await (const line of createInterface(process.stdin)) {
    const [name, ...numbers] = line.split(" ")
    console.log(JSON.stringify(await repeat(calls[name], ...numbers.map(Number))))
  }
}
await store.close()
console.log(JSON.stringify(process.cpuUsage()))
