/** `sealog log move` brings a directory or a backup into PostgreSQL, and disturbs no log that is in use. */
import { describe, expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { fresh, it, type Service, until } from "../support/DatabaseService.ts"
import * as Cluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

/** Leaves a stopped node in `n1`, which holds one key. */
const stoppedNode = Effect.fnUntraced(function* ({ path }: Service, flags: ReadonlyArray<string>) {
  const node = yield* Process.serve({ directory: path("n1"), nodeName: "n1", flags })
  yield* Process.succeed("kv", "put", "canary", "canary", "--endpoint", node.address)
  yield* Process.stop(node, "SIGTERM")
})

const moveOf = ({ path, url }: Service, directory: string, ...flags: ReadonlyArray<string>) => [
  ...["log", "move", "--data-dir", path(directory), "--database", url, ...flags]
]

describe.concurrent("sealog log move", () => {
  it("moves a directory in, and a backup of the service under a new name", function* () {
    const service = yield* fresh
    const { addresses, holder, holds, kek, otherKek, path, start, succeed, term } = service
    yield* stoppedNode(service, kek)
    const own = yield* start(0, [...kek, "--data-dir", path("n1")])
    Process.assertRefused(yield* own.end, /has a log of its own/)
    Process.assertRefused(yield* Process.sealog(...moveOf(service, "typo")), /does not contain/)
    Process.assertRefused(yield* Process.sealog(...moveOf(service, "n1", ...otherKek)), /decrypt/)
    const moved = yield* Process.succeed(...moveOf(service, "n1", ...kek))
    expect(moved).toMatch(/keep \S+ until the service reads your keys/)
    yield* holder(0, kek)
    expect(yield* succeed("kv", "get", "canary")).toBe("canary\n")

    const before = yield* term
    expect(yield* Process.succeed(...moveOf(service, "n1", ...kek))).toContain("was already")
    const elsewhere = moveOf(service, "n1", "--database-log", "x", ...kek)
    Process.assertRefused(yield* Process.sealog(...elsewhere), /was moved before/)
    yield* succeed("snapshot", "save", "--out", path("backup"))
    const place = ["--data-dir", path("restored"), "--name", "n1"]
    yield* Process.succeed("snapshot", "restore", path("backup"), ...place, ...kek)
    const overwrite = yield* Process.sealog(...moveOf(service, "restored", ...kek))
    Process.assertRefused(overwrite, /already has a log named sealog/)
    const log = ["--database-log", "again", ...kek]
    yield* Process.succeed(...moveOf(service, "restored", ...log))
    yield* holder(1, log)
    expect(yield* succeed("kv", "get", "canary", "--endpoint", addresses[1])).toBe("canary\n")
    expect(yield* term).toBe(before)
    expect(yield* holds("canary")).toBe(false)
  })

  it("refuses a member of a cluster, which then still serves", function* () {
    const service = yield* fresh
    const all = yield* Cluster.places(2)
    const { nodes } = yield* Cluster.founded(all)
    yield* Cluster.put(all, "a", "1")
    for (const node of nodes) yield* Process.stop(node, "SIGTERM")
    const line = ["log", "move", "--data-dir", all[0].directory, "--database", service.url]
    Process.assertRefused(yield* Process.sealog(...line), /has other members.*restored backup/)
    yield* Cluster.serveAll(all)
    yield* Cluster.put(all, "a", "2")
  })

  it("moves a plaintext log only without a KEK", function* () {
    const service = yield* fresh
    yield* stoppedNode(service, [])
    const refused = yield* Process.sealog(...moveOf(service, "n1", ...service.kek))
    Process.assertRefused(refused, /is not encrypted.*encryption enable/)
    expect(yield* service.holds("canary")).toBe(false)
    yield* Process.succeed(...moveOf(service, "n1"))
    yield* service.holder(0, service.kek)
    yield* service.succeed("encryption", "enable", "--yes")
    expect(yield* service.holds("canary")).toBe(false)
  })

  it("can be repeated after a kill, and an instance that starts meanwhile waits for it", function* () {
    const service = yield* fresh
    const { holder, kek, server, start, succeed } = service
    yield* stoppedNode(service, kek)
    yield* Process.stop(yield* holder(0, ["--database-log", "tables"]), "SIGTERM")
    // The move stays in its copy while the database refuses the pieces of its snapshot.
    yield* server.query(
      "CREATE FUNCTION away() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE SQLSTATE '53100'; END$$",
      "CREATE TRIGGER away BEFORE INSERT ON sealog_piece EXECUTE FUNCTION away()"
    )
    const query = "SELECT count(*) FROM sealog_entry WHERE log = 'sealog'"
    const killed = yield* Process.start(moveOf(service, "n1", ...kek))
    yield* until(Effect.map(server.output("psql", "-Atc", query, server.url), (n) => Number(n) > 0))
    const early = yield* start(0, kek)
    yield* early.said(/event=StandingBy/)
    yield* Process.stop(killed, "SIGKILL")
    expect((yield* early.end).stderr).toMatch(/run `sealog log move`.*\(SharedLogMoving\)/)

    const before = yield* service.term
    const repeated = yield* Process.start(moveOf(service, "n1", ...kek))
    yield* until(Effect.map(service.term, (term) => term !== before))
    const waiting = yield* start(0, kek)
    yield* waiting.said(/event=StandingBy/)
    yield* server.query("DROP TRIGGER away ON sealog_piece")
    expect(yield* repeated.end).toMatchObject({ code: 0, stderr: "" })
    yield* waiting.serves
    expect(yield* succeed("kv", "get", "canary")).toBe("canary\n")
  })
})
