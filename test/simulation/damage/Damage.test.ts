/** A cluster finds and repairs damage, and gives no wrong answer meanwhile (SPEC §26). */
import { expect, it } from "vitest"
import { StoryThread } from "../story/StoryThread.ts"
import { stories } from "./Stories.ts"

it("every simulated scenario of damaged data ends with healthy members", async ({
  onTestFinished
}) => {
  const thread = new StoryThread({ parts: ["damage"] })
  onTestFinished(() => thread.end())
  const names = Object.keys(stories)
  expect(await thread.reachedBy(...names.keys())).toEqual(
    expect.arrayContaining([...names, "rebuilt"])
  )
})
