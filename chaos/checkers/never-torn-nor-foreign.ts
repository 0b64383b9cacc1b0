/**
 * Verifies that each 512-byte sector holds exactly one write, and one that was addressed to this sector.
 * `reads-are-current`, `acknowledged-survives-death` and `flushed-survives-power-loss` verify that it is the right
 * write.
 */
import { Violation } from './checker.ts';

export const SECTOR_BYTES = 512;
const SECTOR_WORDS = SECTOR_BYTES / 4;
/** From this id on, a sector belongs to an image whose blocks may occur at several offsets, so it has no address. */
export const FIRST_SHARED_ID = 2 ** 31;

/** Fills a sector with a pattern that is unique to this write and sector. */
export function fillSector(words: Uint32Array, at: number, id: number, sector: number): void {
  const from = at * SECTOR_WORDS;
  for (let word = 0; word < SECTOR_WORDS; word += 2) {
    words[from + word] = id;
    words[from + word + 1] = addressOf(id, sector);
  }
}

/** Returns the id of the write in a sector. */
export function sectorId(words: Uint32Array, at: number, sector: number): number {
  const from = at * SECTOR_WORDS;
  const id = words[from] as number;
  for (let word = 0; word < SECTOR_WORDS; word += 2) {
    const [found, place] = [words[from + word], words[from + word + 1]];
    if (found !== id) fail(`sector ${sector} is torn: it shows writes ${id} and ${found}`);
    if (place !== addressOf(id, sector)) fail(`sector ${sector} contains the data of write ${id} to sector ${place}`);
  }
  return id;
}

function addressOf(id: number, sector: number): number {
  return id === 0 || id >= FIRST_SHARED_ID ? 0 : sector;
}

function fail(message: string): never {
  throw new Violation('never-torn-nor-foreign', message);
}
