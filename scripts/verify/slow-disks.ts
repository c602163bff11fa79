/**
 * `npm run -s verify -- slow-disks --seeds N --seed S`: slows or hangs the disks of a simulated cluster, once
 * for each seed from S on. The seed draws the disks, the fault, and what the cluster must do meanwhile.
 *
 * A failure prints the command that repeats it. The last line is `seeds N, violations N`. The exit code is 0
 * only if a seed ran and none failed. Proof: `test/simulation/disks/SlowDisks.test.ts`.
 */
import * as SlowDisks from "../../test/simulation/disks/SlowDisks.ts"
import * as SeededRounds from "./SeededRounds.ts"

await SeededRounds.run("slow-disks", SlowDisks)
