/** Paces the work on maps that carries no data, so that it cannot delay the I/O of other volumes. */
import { Turns } from '../base/index.ts';

/** Shared by all volumes, so that the work in one event loop iteration does not grow with their number. */
export const mapTurns = new Turns();

/** The long scans of one map that run at a time. This also bounds the map's share of the turns. */
export const SCANS_AT_ONCE = 4;
