/**
 * SPEC §18, §21: changes the data keys and the fingerprint step by step while a client
 * writes and a scraper reads the metrics of every node. Neither is ever refused.
 */

import { readFileSync, renameSync, writeFileSync } from "node:fs"
import { request } from "node:https"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import { atLevel } from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as AccessFile from "../../src/domain/membership/access/AccessFile.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, json, sealog, succeed } from "../support/ProcessSealog.ts"

/** The state of each access file, by the name of its client. */
type Files = Readonly<Record<string, string>>

interface Status {
  readonly keys: ReadonlyArray<{
    readonly id: number
    readonly purpose: string
    readonly isActive: boolean
  }>
}

interface Scraper {
  readonly pem: string
  readonly serverName: string
}

/**
 * Scrapes as Prometheus does: trusts the certificates in the file, and requests the node by its server
 * name.
 */
const scraped = (port: number, { pem, serverName }: Scraper) =>
  Effect.tryPromise(
    () =>
      new Promise<number | undefined>((resolve, reject) => {
        const keys = { ca: pem, key: pem, cert: pem, servername: serverName }
        const options = { host: "127.0.0.1", port, path: "/metrics", agent: false, ...keys }
        request(options, (answer) => answer.resume().on("end", () => resolve(answer.statusCode)))
          .on("error", reject)
          .end()
      })
  )

/** Without a count, the client only reads. */
const served = (file: string, count: number | undefined) =>
  Effect.scoped(
    Effect.gen(function* () {
      const { endpoints, ...credentials } = AccessFile.parse(readFileSync(file))!
      const client = yield* PlainClient.connect(endpoints, { credentials })
      yield* count === undefined ? client.get("count") : client.put("count", `${count}`)
    })
  )

/**
 * Repeats `once`, counts the successes, and records the failures in which one end does not recognize the
 * other.
 */
const always = <E extends { readonly _tag: string }>(
  once: (count: number) => Effect.Effect<unknown, E>
) => {
  const tally = { doneCount: 0, lockedOut: [] as Array<E> }
  const step = Effect.matchEffect(
    Effect.suspend(() => once(tally.doneCount)),
    {
      onSuccess: () =>
        Effect.sync(() => {
          tally.doneCount += 1
        }),
      onFailure: (failure) =>
        Effect.sync(() => {
          const isElection = ["LeaderLost", "LeaderNotReady", "NotLeader", "ProposalTimedOut"]
          if (!isElection.includes(failure._tag)) tally.lockedOut.push(failure)
        })
    }
  )
  const running = Effect.forkChild(Effect.forever(Effect.andThen(step, Effect.sleep(50))))
  return Effect.map(running, (fiber) => ({ seen: tally, fiber }))
}

describe("rotating and retiring both data keys", () => {
  for (const level of [Level.fingerprintTracking - 1, Level.newest]) {
    it.live(`locks out no client that updates its access file, at format level ${level}`, () =>
      Effect.scoped(
        Effect.gen(function* () {
          const { all, fileOf: at, kek } = yield* ProcessCluster.setUp(3)
          const metricsPorts = yield* keptPorts(3)
          const flagsOf = (place: ProcessCluster.Place) => [
            ...kek,
            ...["--metrics-listen", `0.0.0.0:${metricsPorts[all.indexOf(place)]}`]
          ]
          yield* ProcessCluster.founded(all, flagsOf, atLevel(level))
          const operator = ProcessCluster.socketOf(all[0]!)
          yield* succeed("upgrade", "finish", ...operator)
          yield* succeed(
            "access",
            "add",
            "shop",
            "--role",
            "write",
            "--out",
            at("shop"),
            ...operator
          )
          const metrics = ["add", "prometheus", "--role", "metrics", "--out", at("prometheus")]
          yield* succeed("access", ...metrics, ...operator)
          const pemOf = Effect.fnUntraced(function* (out: string) {
            const answer = json(
              yield* sealog("access", "pem", at("prometheus"), "--out", out, "--json")
            )
            const { serverName } = answer as { readonly serverName: string }
            return { pem: readFileSync(out, "utf8"), serverName }
          })
          let scraper: Scraper = yield* pemOf(at("first.pem"))
          const isRecorded = level >= Level.fingerprintTracking
          // A cluster that is held at a low level cannot rewrite, so it must hold no value.
          const writing = yield* always((count) =>
            served(at("shop"), isRecorded ? count : undefined)
          )
          const scraping = yield* always((count) =>
            Effect.flatMap(scraped(metricsPorts[count % 3]!, scraper), (status) =>
              status === 200 ? Effect.void : Effect.fail({ _tag: `Status${status}` })
            )
          )
          /** Waits until both the writer and the scraper have made progress. */
          const goOn = Effect.gen(function* () {
            const [writes, scrapes] = [writing.seen.doneCount, scraping.seen.doneCount]
            const isOver = () =>
              writing.seen.doneCount > writes + 1 && scraping.seen.doneCount > scrapes + 3
            yield* Effect.repeat(Effect.sleep(50), { until: isOver })
          })
          const files = Effect.map(sealog("access", "list", "--json", ...operator), (ended) => {
            const { clients } = json(ended) as {
              readonly clients: ReadonlyArray<{
                readonly name: string
                readonly accessFile: string
              }>
            }
            return Object.fromEntries(clients.map((each) => [each.name, each.accessFile])) as Files
          })

          const status = json(yield* sealog("encryption", "status", "--json", ...operator))
          const old = (status as Status).keys.filter(({ isActive }) => isActive)
          const idOf = (purpose: string) => `${old.find((key) => key.purpose === purpose)!.id}`
          const retire = sealog("encryption", "retire-dek", idOf("storage"), ...operator)
          const encryption = (...line: ReadonlyArray<string>) =>
            succeed("encryption", ...line, ...operator)
          const sealedAgain = isRecorded ? encryption("rewrite") : encryption("scrub", "--again")

          yield* encryption("rotate-dek", "--purpose", "raft")
          if (!isRecorded) {
            // Scripts for earlier releases skip the new fingerprint. The last step must report that.
            yield* encryption("rotate-dek", "--purpose", "storage")
            yield* sealedAgain
            assertRefused(
              yield* retire,
              /the cluster's fingerprint is derived from .*sealog access renew-key/
            )
          }
          yield* goOn
          expect(yield* files).toEqual({ shop: "current", prometheus: "current" })
          const renewed = json(yield* sealog("access", "renew-key", "--json", ...operator))
          const { fingerprint } = renewed as { readonly fingerprint: string }
          yield* sealedAgain
          yield* goOn
          const state = isRecorded ? "outdated" : "unknown"
          expect(yield* files).toEqual({ shop: state, prometheus: state })
          assertRefused(
            yield* retire,
            /access files of (shop, prometheus|prometheus, shop) .*--lock-out/
          )

          const update = (name: string) => {
            const file = JSON.parse(readFileSync(at(name), "utf8")) as object
            writeFileSync(at("next"), JSON.stringify({ ...file, fingerprint }), { mode: 0o600 })
            renameSync(at("next"), at(name))
          }
          update("shop")
          yield* goOn
          if (isRecorded) {
            yield* Effect.repeat(files, { until: ({ shop }) => shop === "current" })
            assertRefused(yield* retire, /access files of prometheus still name/)
          }
          update("prometheus")
          scraper = yield* pemOf(at("second.pem"))
          yield* goOn
          if (isRecorded) {
            yield* Effect.repeat(files, { until: ({ prometheus }) => prometheus === "current" })
            yield* encryption("retire-dek", idOf("storage"))
          } else {
            assertRefused(yield* retire, /may still name the old fingerprint/)
            yield* encryption("retire-dek", idOf("storage"), "--lock-out-clients")
          }
          yield* encryption("retire-dek", idOf("raft"))
          yield* goOn
          yield* Fiber.interrupt(writing.fiber)
          yield* Fiber.interrupt(scraping.fiber)
          expect([writing.seen.lockedOut, scraping.seen.lockedOut]).toEqual([[], []])
        })
      )
    )
  }
})
