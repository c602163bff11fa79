/** The manual's emergency procedures work for a service on PostgreSQL. The commands come from its text. */
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as BuiltCommand from "../../scripts/build/BuiltCommand.ts"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import { type Instance, it, on } from "../support/DatabaseService.ts"
import { blocksOf } from "../support/Manual.ts"
import * as Process from "../support/ProcessSealog.ts"

const stepsOf = (heading: string) => blocksOf("operate/postgresql", heading)
const [createKek, serveFirst, addAdmin, serveDeployed] = stepsOf("Create the service")

const stop = (...instances: ReadonlyArray<Instance>) =>
  Effect.forEach(instances, (instance) => Process.stop(instance, "SIGTERM"))

/** A server on which the role `sealog` owns a database, and needs its password. */
const database = Effect.gen(function* () {
  const { place, primary } = yield* Postgres.startAlone
  const rules = "host all postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n"
  writeFileSync(join(place.directory, "primary/pg_hba.conf"), rules)
  yield* primary.query(
    "SELECT pg_reload_conf()",
    "CREATE ROLE sealog LOGIN PASSWORD 'first'",
    "CREATE DATABASE sealog OWNER sealog"
  )
  const urlOf = (password: string, name = "sealog") =>
    `postgres://sealog:${password}@127.0.0.1:${primary.port}/${name}`
  return { bin: place.bin, primary, urlOf }
})

/** Follows "Create the service", and writes the key `early`. `running` has the standby, then the holder. */
const created = Effect.gen(function* () {
  const { bin, primary, urlOf } = yield* database
  const service = yield* on(primary, urlOf("first"))
  const { addresses, holder, path, standby, url } = service
  const local = (text: string) =>
    text.replaceAll("a.example:7070", addresses[0]!).replaceAll("b.example:7070", addresses[1]!)
  const shell = Effect.fnUntraced(function* (text: string, given: Record<string, string> = {}) {
    const script = `sealog() { "${process.execPath}" "${BuiltCommand.path}" "$@"; }\n${local(text)}`
    const variables = { PATH: `${bin}:${process.env.PATH}`, SEALOG_DATABASE: url, ...given }
    const { code, stderr } = yield* Effect.promise(() =>
      ProgramRun.run("sh", ["-ec", script], { cwd: path("."), variables })
    )
    expect(code, `${text}\n${stderr}`).toBe(0)
  })
  /** Returns the flags of a block's `serve`, without the addresses, which the harness chooses. */
  const flagsOf = (block: string) =>
    /^sealog serve (.*)/m
      .exec(block)![1]!
      .replace(/ --(listen|metrics-listen|advertise) \S+/g, "")
      .split(" ")
      .map((word) => (word.startsWith("--") ? word : path(word)))
  const deployed = flagsOf(serveDeployed!)
  const using = (file: string, ...line: Array<string>) =>
    Process.sealog(...line, "--access", path(file))
  const put = (key: string, file = "admin.access") =>
    Process.succeed("kv", "put", key, "1", "--access", path(file))
  const keys = (file = "admin.access") =>
    Effect.filter(["early", "late"], (key) =>
      Effect.map(using(file, "kv", "get", key), ({ stdout }) => stdout === "1\n")
    )
  rmSync(path("kek"))
  yield* shell(createKek!)
  const first = yield* holder(0, flagsOf(serveFirst!))
  yield* shell(addAdmin!)
  yield* stop(first)
  const serving = yield* holder(0, [...deployed, "--data-dir", path("DIRECTORY")])
  const running = [yield* standby(1, deployed), serving]
  yield* put("early")
  return { ...service, deployed, flagsOf, keys, put, running, shell, urlOf, using }
})

type Created = Effect.Success<typeof created>

const jsonAt = (socket: string, ...line: Array<string>) =>
  Effect.map(Process.succeed(...line, "--json", "--endpoint", socket), (text) => JSON.parse(text))

const dataKeysAt = (
  socket: string
): Effect.Effect<Array<{ id: number; isActive: boolean }>, unknown> =>
  Effect.map(jsonAt(socket, "encryption", "status"), ({ nodes }) => nodes[0].status.keys)

/** Returns what the placeholder of a line stands for. */
const valuesOf = Effect.fnUntraced(function* (placeholder: string, socket: string) {
  if (placeholder === "KEY")
    return (yield* dataKeysAt(socket)).filter(({ isActive }) => !isActive).map(({ id }) => `${id}`)
  const rows: Array<{ name: string }> =
    placeholder === "CLIENT"
      ? (yield* jsonAt(socket, "access", "list")).clients
      : (yield* jsonAt(socket, "encryption", "slot", "list")).slots
  return rows.map(({ name }) => name).filter((name) => name !== "after-theft")
})

/** Takes steps 2 to 5. Returns every data key that existed while an old KEK still had a slot. */
const respondToTheft = Effect.fnUntraced(function* (service: Created) {
  const { flagsOf, holder, path, server, shell, urlOf } = service
  const [sql, serve, ...commands] = blocksOf(
    "operate/security",
    "The KEK and the URL of a service on PostgreSQL"
  )
  // `\password` asks at the terminal, and then sends this statement.
  const statements = sql!.replace("\\password sealog", "ALTER ROLE sealog PASSWORD 'second'")
  yield* server.query(...statements.trim().split("\n"))
  const rescue = yield* holder(0, flagsOf(serve!), { SEALOG_DATABASE: urlOf("second") })
  const socket = path("rescue/SOCKET")
  const [exported, ...lines] = commands.join("").trim().split("\n")
  const exposed = new Set<number>()
  for (const line of lines) {
    const placeholder = /\b(CLIENT|SLOT|KEY)\b/.exec(line)?.[0]
    const values = placeholder && (yield* valuesOf(placeholder, socket))
    for (const command of values
      ? values.map((value) => line.replace(placeholder, value))
      : [line]) {
      if ((yield* valuesOf("SLOT", socket)).length > 0)
        for (const { id } of yield* dataKeysAt(socket)) exposed.add(id)
      yield* shell(`${exported}\n${command}`)
    }
  }
  yield* stop(rescue)
  return exposed
})

describe("a theft of the KEK and the URL", () => {
  it("opens nothing that is written after the manual's steps", function* () {
    const service = yield* created
    const { deployed, holder, keys, path, put, running, start, urlOf, using } = service
    yield* stop(...running)
    // The thief's instance stays up. It replaces a known client, and adds a KEK of each kind.
    cpSync(path("kek"), path("stolen"))
    const thief = yield* holder(2, ["--kek-file", path("stolen"), "--data-dir", path("thief")])
    const socket = path("thief/SOCKET")
    yield* jsonAt(socket, "access", "remove", "admin")
    yield* jsonAt(
      socket,
      "access",
      "add",
      "admin",
      "--role",
      "admin",
      "--out",
      path("thief.access")
    )
    yield* jsonAt(socket, "encryption", "slot", "add", "spare", ...service.otherKek)
    const { recoveryKey } = yield* jsonAt(socket, "encryption", "slot", "add", "safe", "--recovery")
    writeFileSync(path("paper"), recoveryKey, { mode: 0o600 })

    const exposed = yield* respondToTheft(service)
    const renewed = { SEALOG_DATABASE: urlOf("second") }
    const serving = yield* holder(1, [...deployed, "--data-dir", path("new")], renewed)
    yield* put("late", "new.access")
    expect(yield* keys("new.access")).toEqual(["early", "late"])
    const dataKeys = yield* dataKeysAt(path("new/SOCKET"))
    expect(dataKeys.map(({ id }) => exposed.has(id))).toEqual([false, false])
    expect((yield* using("new.access", "snapshot", "save", "--out", path("backup"))).code).toBe(0)

    yield* thief.said(/password authentication failed/)
    yield* Process.stop(thief, "SIGKILL")
    expect((yield* (yield* start(2, deployed)).end).stderr).toMatch(
      /password authentication failed/
    )
    // The fingerprint is public, so the old files get the new one.
    const read = (file: string) => JSON.parse(readFileSync(path(file), "utf8"))
    const { endpoints, fingerprint } = read("new.access")
    for (const file of ["admin.access", "thief.access"]) {
      writeFileSync(path(file), JSON.stringify({ ...read(file), endpoints, fingerprint }))
      expect((yield* using(file, "kv", "get", "late")).stderr).toContain("(AccessDenied)")
    }
    yield* stop(serving)
    // Even the new URL does not help, with or without the thief's copy of the old data keys.
    for (const name of ["stolen", "other", "paper"]) {
      const kek = ["--kek-file", path(name)]
      expect(
        (yield* Process.sealog("snapshot", "verify", path("backup"), ...kek)).stderr
      ).toContain("(KekMismatch)")
      const cache = name === "stolen" ? ["--data-dir", path("thief")] : []
      const refused = yield* start(2, [...kek, ...cache], renewed)
      expect((yield* refused.end).stderr).toMatch(/KekMismatch|KEK does not open it/)
    }
  })
})

describe("a service on PostgreSQL", () => {
  const [dump, restore] = blocksOf("reference/postgresql", "Back up and restore")

  it("serves a restored dump, and a backup that was moved in", function* () {
    const { deployed, holder, keys, put, running, server, shell, url, urlOf } = yield* created
    yield* shell(dump!, { DATABASE: url })
    yield* put("late")
    yield* shell(stepsOf("Move data in and out")[1]!)
    yield* stop(...running)
    yield* server.query("CREATE DATABASE restored OWNER sealog")
    const restored = urlOf("first", "restored")
    yield* shell(restore!, { RESTORED: restored })
    const serving = yield* holder(0, deployed, { SEALOG_DATABASE: restored })
    expect(yield* keys()).toEqual(["early"])
    yield* stop(serving)
    yield* holder(1, [...deployed, "--database-log", "monday"])
    expect(yield* keys()).toEqual(["early", "late"])
  })

  it("serves again after a loss, once it is accepted or the cache is saved", function* () {
    const { deployed, holder, kek, keys, put, running, server, shell, start, url } = yield* created
    const query = (...statements: ReadonlyArray<string>) =>
      server.run("psql", "-d", url, "-c", statements.join(";"))
    const rollBack = yield* (yield* on({ ...server, query })).moment
    yield* put("late")
    yield* rollBack
    for (const instance of running) expect((yield* instance.end).code).toBe(70)
    expect((yield* (yield* start(0, deployed)).end).code).toBe(70)
    const { code, stderr } = yield* (yield* start(0, kek)).end
    expect(code).toBe(70)

    const [accept] = /--accept-loss [\d-]+/.exec(stderr)!
    yield* stop(yield* holder(0, [...kek, ...accept.split(" ")]))
    const accepted = yield* holder(0, deployed)
    expect(yield* keys()).toEqual(["early"])
    yield* stop(accepted)

    yield* shell(stepsOf("If the database fails")[0]!)
    yield* holder(1, [...deployed, "--database-log", "saved"])
    expect(yield* keys()).toEqual(["early", "late"])
  })

  it("gets a new admin, whose file reaches every instance", function* () {
    const { deployed, flagsOf, holder, keys, running, shell, using } = yield* created
    yield* stop(...running)
    const rescue = yield* holder(0, flagsOf(serveFirst!.replace("./first", "./rescue")))
    yield* shell(stepsOf("If you lose the last admin's access file")[0]!)
    yield* stop(rescue)
    yield* holder(1, deployed)
    expect(yield* keys("admin2.access")).toEqual(["early"])
    expect((yield* using("admin.access", "status")).stderr).toContain("(AccessDenied)")
  })
})
