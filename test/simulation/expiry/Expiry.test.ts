/** Under wrong clocks, no key goes early, and no call sees an overdue key (SPEC §28). */
import { expect, it } from "vitest"
import { StoryThread } from "../story/StoryThread.ts"

it("in a simulated cluster, keys with a TTL expire neither early nor late despite wrong clocks and other faults", async ({
  onTestFinished
}) => {
  const thread = new StoryThread({ parts: ["expiry"] })
  onTestFinished(() => thread.end())
  expect(await thread.reachedBy(6)).toEqual(
    expect.arrayContaining(["sweep", "absent beside a backlog", "rewrite", "rebuilt"])
  )
})
