/** A cluster finds and repairs damage, and gives no wrong answer meanwhile (SPEC §26). */
import { expect, it } from "vitest"
import { StoryThread } from "../story/StoryThread.ts"
import { stories } from "./Stories.ts"

it("a simulated cluster ends with healthy members in every scenario of corrupted stored data", async ({
  onTestFinished
}) => {
  const thread = new StoryThread({ parts: ["damage"] })
  onTestFinished(() => thread.end())
  const names = Object.keys(stories)
  expect(await thread.reachedBy(...names.keys())).toEqual(
    expect.arrayContaining([...names, "rebuilt"])
  )
})
