/**
 * Verifies that an owner below feature level 5 stores only what release 0.4.0 can read. It does not verify that such a
 * record or page has the right content.
 */
import { viewOf } from '../../src/base/index.ts';
import { type BlockEntry, extentsOf, UNITS } from '../../src/mapper/index.ts';
import { Violation } from './checker.ts';

/** The limits of that release, independent of the code under test. */
const MAX_SOURCES = 2;
const SUB_BLOCKS = 64;
const MAX_PAGE_VERSION = 2;

export function needsExtents(entry: BlockEntry): boolean {
  return entry.sources.length > MAX_SOURCES || extentsOf(entry).some(({ first }) => first % (UNITS / SUB_BLOCKS) !== 0);
}

export function checkReleasedEntry(index: number, entry: BlockEntry): void {
  if (needsExtents(entry)) fail(`block ${index} gets the extents ${JSON.stringify(extentsOf(entry))}`);
}

export function checkReleasedPage(bytes: Uint8Array): void {
  const version = viewOf(bytes).getUint16(4);
  if (version > MAX_PAGE_VERSION) fail(`a map page has version ${version}`);
}

function fail(message: string): never {
  throw new Violation('formats-follow-level', `below feature level 5, ${message}`);
}
