/** Draws the page's line charts of write rate and read latency. Proof: `test/layers/http/Page.test.ts`. */
import { at } from "./elements.js"

/** @typedef {import("../ClusterWatch.ts").Sample} Sample */

/** The minimum time span that a chart shows. */
const spanMillisMin = 60_000

/** @param {number} value */
export const rounded = (value) =>
  value > 0 && value < 10 ? value.toFixed(1) : Math.round(value).toLocaleString("en")

/**
 * @param {string} id
 * @param {string} unit
 * @param {ReadonlyArray<{ x: number, value: number | undefined }>} points `x` from 0 to 1
 */
const draw = (id, unit, points) => {
  const most = points.reduce((highest, { value = 0 }) => Math.max(highest, value), 0)
  const last = points.at(-1)?.value
  at(`${id}-now`).textContent = last === undefined ? "–" : `${rounded(last)}${unit}`
  at(`${id}-most`).textContent = most === 0 ? "" : `, peak ${rounded(most)}${unit}`
  let path = ""
  let isDrawing = false
  for (const { value, x } of points) {
    if (value !== undefined) {
      const y = 86 - (80 * value) / Math.max(1, most)
      path += `${isDrawing ? "L" : "M"}${(600 * x).toFixed(1)} ${y.toFixed(1)}`
    }
    isDrawing = value !== undefined
  }
  const line = document.createElementNS("http://www.w3.org/2000/svg", "path")
  line.setAttribute("d", path)
  at(id).replaceChildren(line)
}

/** @param {ReadonlyArray<Sample>} samples */
export const showRates = (samples) => {
  const [first, last] = [samples[0], samples.at(-1)]
  if (first === undefined || last === undefined) return
  const millis = Math.max(spanMillisMin, last.atMillis - first.atMillis)
  const minutes = Math.round(millis / 60_000)
  at("rates-title").textContent =
    minutes >= 60
      ? "The last hour"
      : minutes === 1
        ? "The last minute"
        : `The last ${minutes} minutes`
  /** @param {"writes" | "readMillis"} field */
  const points = (field) =>
    samples.map((sample) => ({
      x: 1 - (last.atMillis - sample.atMillis) / millis,
      value: sample[field]
    }))
  draw("writes", "", points("writes"))
  draw("reads", " ms", points("readMillis"))
}
