/** The runs with damage find each planted bug, with a seed that does not show it otherwise. */
import { plantedSuite } from "../operators/PlantedSuite.ts"
import { turns } from "./Stories.ts"

plantedSuite("damage", { stride: turns.length, seedsMax: 200 })
