/**
 * The line that a procedure's command prints after Ctrl-C: what goes on, what is left, and how to resume.
 *
 * The command must end at once, so it does not ask the cluster. Each line holds at every step.
 * Proof: `test/layers/command/Interruption.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Output from "./Output.ts"
import type { Usage } from "./Usage.ts"

const repeat = "To resume, run the same command again"
const oldFiles = "no further member gets new files"
const kekRemoval = `once a KEK is removed, the leader replaces the data keys, but ${oldFiles}, so the old KEK may still decrypt data. ${repeat}`
const newDirectory =
  "nothing goes on, and the new data directory is not ready. To start over, run the same command again"

/** The lines, by command. `member remove --compromised` cannot be repeated, and prints its own line. */
export const lines: Readonly<Record<string, string>> = {
  "access renew-key": `no further step starts, so the old key may still be in use. ${repeat}`,
  compact: `${oldFiles}, so some space may not be returned yet. ${repeat}`,
  "encryption enable": `only a step that was shown as started can go on, so plaintext may be left. ${repeat}, without --backup if the backup was saved`,
  "encryption retire-dek": `the cluster may still retire the key, or keep it. To find out, run \`sealog encryption status\`. ${repeat}`,
  "encryption rewrite": `some members may not have sealed their values yet. ${repeat}`,
  "encryption rotate": `the old data keys may still encrypt data; \`sealog status\` shows whether the rotation is unfinished. ${repeat}`,
  "encryption rotate-kek": kekRemoval,
  "encryption scrub": `${oldFiles}, so plaintext may be left. ${repeat}`,
  "encryption slot remove": kekRemoval,
  "kv import":
    "no further key is sent, and the keys that were written stay. To import the rest, run the same command again",
  "member add": `the node may not vote yet; \`sealog status\` shows whether the leader goes on to promote it. ${repeat}`,
  "member replace": `no further step starts; the member may be removed, and its replacement still needs an invitation. ${repeat}`,
  purge: `the leader finishes step 1, but ${oldFiles}, so deleted data may be left. To resume, run \`sealog purge --resume\`; if step 1 was not shown, run the same command again`,
  recover: newDirectory,
  "snapshot restore": newDirectory,
  "upgrade finish": `a level that was reached stays, but the newest level may be missing. ${repeat}`
}

/** Prints the line of this command on stderr, if the command has a line. */
export const report = ({ command }: Usage): Effect.Effect<void> => {
  const line = lines[command.path.slice(1).join(" ")]
  return line === undefined ? Effect.void : Output.complain(`interrupted: ${line}`)
}
