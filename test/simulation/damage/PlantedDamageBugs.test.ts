/** The runs with damage find each planted bug, with a seed that does not show it otherwise. */
import { plantedSuite } from "../story/PlantedSuite.ts"
import { all } from "./PlantedDamageBugs.ts"
import { turns } from "./Stories.ts"

plantedSuite(["damage"], all, { stride: turns.length, seedsMax: 200 })
