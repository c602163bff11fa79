/** SPEC §16: where `snapshot restore` and `recover` put their files, and what a kill or a failure leaves. */
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync
} from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Logger from "effect/Logger"
import * as NewDataDirectory from "../../../src/layers/storage/NewDataDirectory.ts"
import * as FileSteps from "../../support/FileSteps.ts"
import * as Mount from "../../support/Mount.ts"
import { assertRefused, sealog, succeed, temporaryDirectory } from "../../support/ProcessSealog.ts"
import * as RestoreSources from "../../support/RestoreSources.ts"

const { valueIn } = RestoreSources
const whole = ["LOCK", "NODE-KEY", "log", "state"]
const namesIn = (directory: string) => readdirSync(directory).sort()

const addLostAndFound = (directory: string) => {
  mkdirSync(join(directory, "lost+found"))
  writeFileSync(join(directory, "lost+found/#12"), "")
}

describe.each(RestoreSources.commands)("`%s`", (command) => {
  it.live("fills a volume that holds only lost+found, and a node starts there", (context) =>
    Effect.gen(function* () {
      const { lineOf } = yield* RestoreSources.make
      const volume = yield* Mount.tmpfs({ sizeMebibytes: 1024 })
      if (typeof volume === "string") return context.skip(`no tmpfs here, reason: ${volume}`)
      addLostAndFound(volume.path)
      yield* succeed(...lineOf(command, volume.path))
      expect(namesIn(volume.path)).toEqual([...whole, "lost+found"].sort())
      expect(yield* valueIn(volume.path)).toBe("kept")
      expect(namesIn(join(volume.path, "lost+found"))).toEqual(["#12"])
    })
  )

  it.live("follows a link, and at no step has a file outside the link's directory", () =>
    Effect.gen(function* () {
      const { lineOf } = yield* RestoreSources.make
      const parent = yield* temporaryDirectory
      const [link, disk] = [join(parent, "link"), join(parent, "disk")]
      symlinkSync(disk, link)
      assertRefused(yield* sealog(...lineOf(command, link)), /a link that leads nowhere/)
      mkdirSync(disk)
      const seenNames = new Set<string>()
      yield* FileSteps.beforeEach(succeed(...lineOf(command, link)), () => {
        for (const name of namesIn(parent)) seenNames.add(name)
      })
      expect([...seenNames]).toEqual(["disk", "link"])
      expect(lstatSync(link).isSymbolicLink()).toBe(true)
      expect(namesIn(disk)).toEqual(whole)
      expect(yield* valueIn(link)).toBe("kept")
    })
  )

  it.live("leaves no directory that a node starts on if it is killed, and can be run again", () =>
    Effect.gen(function* () {
      const { lineOf } = yield* RestoreSources.make
      const target = yield* temporaryDirectory
      const remains = yield* FileSteps.remainsOf(target, succeed(...lineOf(command, target)))
      // The first two moments precede all work, and the last one follows it.
      expect(remains.slice(0, 2).map(namesIn)).toEqual([[], ["LOCK"]])
      expect(yield* valueIn(remains.at(-1)!)).toBe("kept")
      const unfinished = remains.slice(2, -1)
      expect(unfinished.filter((copy) => existsSync(join(copy, "state")))).not.toEqual([])
      for (const copy of unfinished) {
        const listing = FileSteps.listingOf(copy).join(" ")
        const { message } = yield* Effect.flip(valueIn(copy))
        const hasBegun = listing !== "LOCK log"
        expect(message, listing).toMatch(hasBegun ? /run that command again/ : /is missing/)
        yield* succeed(...lineOf(command, copy))
        expect(namesIn(copy), listing).toEqual(whole)
        expect(yield* valueIn(copy), listing).toBe("kept")
      }
      yield* succeed(...lineOf(command, remains[1]!))
    })
  )
})

describe("NewDataDirectory.fill", () => {
  const files = ["NODE-KEY", "log/data.mdb", "log/lock.mdb", "state/1/data.mdb"]
  const write = (directory: string, paths: ReadonlyArray<string>) => {
    for (const path of paths) {
      mkdirSync(join(directory, path, ".."), { recursive: true })
      writeFileSync(join(directory, path), "content")
    }
  }
  const fill = (directory: string) =>
    NewDataDirectory.fill(directory, ({ draft, scratch }) =>
      Effect.sync(() => {
        write(scratch, files)
        write(draft, files)
      })
    ).pipe(Effect.provide(Logger.layer([])))
  const isWhole = (directory: string) => files.every((path) => existsSync(join(directory, path)))
  const halfMoved = ["NODE-KEY", "state/1/data.mdb", "restore.unfinished/data.mdb"]

  it.live.each([
    ["one step fails", (step: number, failing: number) => step === failing],
    ["every step fails from some step on", (step: number, failing: number) => step >= failing]
  ] as const)("keeps lost+found and allows a second attempt if %s", ([title, isFailing]) =>
    Effect.gen(function* () {
      // Step 1 creates the directory, and may fail because the directory exists.
      for (let failing = 2, step = 1; step >= failing - 1; failing++) {
        const target = yield* temporaryDirectory
        addLostAndFound(target)
        step = 0
        const exit = yield* FileSteps.beforeEach(Effect.exit(fill(target)), () => {
          if (isFailing(++step, failing)) throw new Error("EIO")
        })
        expect(Exit.isFailure(exit)).toBe(step >= failing)
        if (!isWhole(target)) {
          if (title === "one step fails") expect(namesIn(target)).toEqual(["lost+found"])
          expect(existsSync(join(target, "log/data.mdb"))).toBe(false)
          yield* fill(target)
        }
        expect(isWhole(target)).toBe(true)
        expect(namesIn(target)).toEqual([...whole, "lost+found"].sort())
        expect(namesIn(join(target, "lost+found"))).toEqual(["#12"])
      }
    })
  )

  it.live("can be killed while it clears an earlier attempt", () =>
    Effect.gen(function* () {
      const target = yield* temporaryDirectory
      write(target, [...halfMoved, "log/opening.unfinished"])
      for (const copy of yield* FileSteps.remainsOf(target, fill(target))) {
        expect(existsSync(join(copy, "log"))).toBe(true)
        if (!isWhole(copy)) yield* fill(copy)
        expect(namesIn(copy)).toEqual(whole)
      }
    })
  )

  it.live.each([
    ["a node whose log is not mounted", ["NODE-KEY", "state/1/data.mdb"]],
    ["a node with a stray work folder", [...halfMoved, "log/data.mdb"]],
    ["a killed restore and another file", [...halfMoved, "notes"]],
    ["another program's log", ["log/today"]]
  ] as const)("refuses the directory of %s, and changes nothing", ([, paths]) =>
    Effect.gen(function* () {
      const target = yield* temporaryDirectory
      mkdirSync(join(target, "log"))
      write(target, paths)
      const before = FileSteps.listingOf(target)
      expect((yield* Effect.flip(fill(target)))._tag).toBe("DirectoryInUse")
      expect(FileSteps.listingOf(target)).toEqual(before)
      rmSync(target, { recursive: true })
      yield* fill(target)
      expect(isWhole(target)).toBe(true)
    })
  )
})
