/**
 * `npm run -s verify -- narrow-links --seeds N --seed S`: lets a simulated member return over a narrow link,
 * once for each seed from S on. The seed draws the link, the backlog and the load.
 *
 * A failure prints the command that repeats it. The last line is `seeds N, violations N`. The exit code is 0
 * only if a seed ran and none failed. Proof: `test/simulation/links/NarrowLink.test.ts`.
 */
import * as NarrowLink from "../../test/simulation/links/NarrowLink.ts"
import * as SeededRounds from "./SeededRounds.ts"

await SeededRounds.run("narrow-links", NarrowLink)
