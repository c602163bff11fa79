/** Writes the history of an episode into a folder, once for each checker (test/nemesis/README.md). */
import { writeFile } from "node:fs/promises"
import { join } from "node:path"
import type { Call } from "../History.ts"
import * as Elle from "./Elle.ts"
import * as Porcupine from "./Porcupine.ts"

export async function write(
  folder: string,
  seed: number,
  calls: ReadonlyArray<Call>
): Promise<void> {
  await writeFile(join(folder, `seed-${seed}.porcupine.txt`), Porcupine.text(calls))
  await writeFile(join(folder, `seed-${seed}.elle.edn`), Elle.text(calls))
}
