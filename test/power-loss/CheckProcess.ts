/**
 * Checks images for a campaign, one at a time, on request from its parent. It is a separate process because
 * an image may make native code abort.
 *
 * `node CheckProcess.ts <data directory of the run> <marks file of the run>`
 */
import { readFileSync } from "node:fs"
import * as Effect from "effect/Effect"
import * as ImageCheck from "./ImageCheck.ts"
import * as Mark from "./Mark.ts"
import * as RunHistory from "./RunHistory.ts"

const [runDirectory, marksFile] = process.argv.slice(2)
const marks = readFileSync(marksFile!, "utf8").trimEnd().split("\n").map(Mark.decode)
const history = await Effect.runPromise(RunHistory.read(runDirectory!))
history.confirm(marks)

/** The directory of an image, and the number of marks written before the power loss. */
export interface Request {
  readonly directory: string
  readonly markCount: number
}

process.on("message", ({ directory, markCount }: Request) => {
  const question = { directory, marks: marks.slice(0, markCount) }
  Effect.runPromise(ImageCheck.check(question, history)).then((verdict) => process.send!(verdict))
})
process.send!("ready")
