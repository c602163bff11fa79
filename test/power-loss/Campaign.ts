/**
 * Simulates many power losses: records runs of a node, and checks a number of disk images from each run.
 *
 * An image is determined by its recording and its own seed, so it can be rebuilt. Thread scheduling makes a
 * recording unrepeatable, so a recording with a finding is kept. A campaign fails unless most of its images
 * differ from a clean copy.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import { seededNumbers } from "../support/SeededNumbers.ts"
import * as Checker from "./Checker.ts"
import * as CrashMoment from "./CrashMoment.ts"
import * as DiskImage from "./DiskImage.ts"
import type { Verdict } from "./ImageCheck.ts"
import * as Recording from "./Recording.ts"

export interface Report {
  images: number
  /** Images whose log lacks an acknowledged write. */
  acknowledgedLost: number
  /** Images whose state, reads or identity do not match the log. */
  stateMismatches: number
  /** Images on which a process died or hung, or that a node refused to start on. */
  aborted: number
  /** Images that differ from what the running process saw. */
  differing: number
  /** Images whose state was behind their log. */
  replayed: number
  /** Images whose state file is sealed. */
  sealed: number
  /** Sealed images that still carry an earlier key. */
  sweeping: number
  readonly kinds: Record<CrashMoment.Kind, number>
}

export interface Options {
  readonly images: number
  readonly seed: number
  /** An existing directory for the recordings. Recordings with a finding are kept there. */
  readonly parent: string
  readonly bug?: Recording.PlantedBug | undefined
  /** Called after each image. Returning true ends the campaign early. */
  readonly isEnough?: (report: Report) => boolean
  /** Receives each finding, with the command that rebuilds its image. */
  readonly say: (line: string) => void
}

export const imagesPerRecording = 50
const writesPerClient = 8

const emptyReport = (): Report => ({
  images: 0,
  acknowledgedLost: 0,
  stateMismatches: 0,
  aborted: 0,
  differing: 0,
  replayed: 0,
  sealed: 0,
  sweeping: 0,
  kinds: Object.fromEntries(CrashMoment.kinds.map((kind) => [kind, 0])) as Report["kinds"]
})

/** Returns the last line of a campaign's output. */
export const summary = (report: Report): string =>
  `images ${report.images}, acknowledged lost ${report.acknowledgedLost}, ` +
  `state mismatches ${report.stateMismatches}, aborted ${report.aborted}`

/** Returns statistics about the images. */
export const details = (report: Report): string =>
  [
    `${report.differing} differ from a clean copy`,
    `${report.replayed} had log to replay`,
    `${report.sealed} had sealed names`,
    `${report.sweeping} carried an earlier key`,
    ...Object.entries(report.kinds).map(([kind, count]) => `${count} ${kind}`)
  ].join(", ")

/** Returns one sentence for each reason why the campaign fails. */
export const shortcomings = (report: Report): ReadonlyArray<string> => {
  const { aborted, acknowledgedLost, differing, images, stateMismatches } = report
  const expectations: ReadonlyArray<readonly [holds: boolean, otherwise: string]> = [
    [acknowledgedLost === 0, `${acknowledgedLost} images lost acknowledged writes`],
    [stateMismatches === 0, `${stateMismatches} images hold a state that never existed`],
    [aborted === 0, `${aborted} images could not be opened`],
    [differing * 2 > images, `only ${differing} of ${images} images differ from a clean copy`]
  ]
  return expectations.filter(([holds]) => !holds).map(([, otherwise]) => otherwise)
}

/** Runs a campaign. Removes the recordings that have no finding. */
export const run = Effect.fnUntraced(function* (options: Options) {
  const report = emptyReport()
  for (let first = 0; first < options.images; first += imagesPerRecording) {
    const seed = options.seed + first / imagesPerRecording
    const count = Math.min(imagesPerRecording, options.images - first)
    const folder = mkdtempSync(join(options.parent, "sealog-power-loss-"))
    const recordResult = yield* Effect.result(
      Recording.record({ folder, seed, writesPerClient, bug: options.bug })
    )
    // The run includes SIGKILLs, after which a planted bug may abort it. Then there is no image to check.
    if (recordResult._tag === "Failure" && options.bug !== undefined) continue
    const recording = yield* Effect.fromResult(recordResult)
    const failedCount = yield* checkImages(
      recording,
      numbersBelow(count),
      { ...options, seed },
      report
    )
    if (failedCount === 0) rmSync(folder, { recursive: true })
    if (options.isEnough?.(report) === true) break
  }
  return report
})

/** Checks a kept recording again: all of its images, or only the given image. */
export const again = Effect.fnUntraced(function* (
  options: Pick<Options, "seed" | "say"> & {
    readonly folder: string
    readonly image: number | undefined
  }
) {
  const { folder, image } = options
  const report = emptyReport()
  const numbers = image === undefined ? numbersBelow(imagesPerRecording) : [image]
  yield* checkImages(yield* Recording.open(folder), numbers, options, report)
  return report
})

const numbersBelow = (count: number) => Array.from({ length: count }, (_, number) => number)

/** Checks the images, updates the report, and returns how many images have a finding. */
const checkImages = (
  recording: Recording.Recording,
  images: ReadonlyArray<number>,
  { isEnough, say, seed }: Pick<Options, "seed" | "say" | "isEnough">,
  report: Report
) =>
  Effect.gen(function* () {
    const checker = yield* Checker.make(recording)
    let failedCount = 0
    for (const image of images) {
      const findings = yield* checkImage({ recording, checker, seed, image }, report)
      if (findings.length > 0) {
        failedCount += 1
        const command = `npm run -s verify -- power-loss --recording ${recording.folder}`
        say(`${findings.join("; ")}\n  again: ${command} --seed ${seed} --image ${image}`)
      }
      if (isEnough?.(report) === true) break
    }
    return failedCount
  }).pipe(Effect.scoped)

interface ImageJob {
  readonly recording: Recording.Recording
  readonly checker: Checker.Checker
  readonly seed: number
  readonly image: number
}

const checkImage = Effect.fnUntraced(function* (job: ImageJob, report: Report) {
  const { checker, recording, seed } = job
  const { disk, folder } = recording
  const numbers = seededNumbers(seed * 1_000_003 + job.image)
  const { kind, moment } = CrashMoment.draw(disk, numbers)
  const image = DiskImage.make(disk, moment, numbers)
  const parent = mkdtempSync(join(folder, "image-"))
  DiskImage.writeTo(parent, image)
  const markCount = disk.marks.filter(({ beganAt }) => beganAt < moment).length
  const directory = join(parent, "data")
  const verdict = yield* Effect.result(checker.check({ directory, markCount }))
  rmSync(parent, { recursive: true })
  report.images += 1
  report.kinds[kind] += 1
  const clean = DiskImage.cleanCopy(disk, moment)
  if (DiskImage.differences(image, clean).length > 0) report.differing += 1
  if (verdict._tag === "Success") return count(verdict.success, report)
  report.aborted += 1
  return [`the process that opened it ended: ${verdict.failure.how}`]
})

/** Adds one verdict to the report, and returns its findings. */
function count(verdict: Verdict, report: Report): ReadonlyArray<string> {
  const { acknowledgedLost, appliedIndex, lastIndex, mismatches, names, refused } = verdict
  const findings = [...new Set(mismatches)]
  if (appliedIndex < lastIndex) report.replayed += 1
  if (names === "sealed" || names === "sweeping") report.sealed += 1
  if (names === "sweeping") report.sweeping += 1
  if (mismatches.length > 0) report.stateMismatches += 1
  if (acknowledgedLost > 0) {
    report.acknowledgedLost += 1
    findings.push(`${acknowledgedLost} acknowledged lost, the log ends at ${lastIndex}`)
  }
  if (refused !== undefined) {
    report.aborted += 1
    findings.push(`refused: ${refused}`)
  }
  return findings
}
