/**
 * Verifies that an object matches its last acknowledged change and has all of its uploaded blocks, even for a download
 * that started before an overwrite. Also verifies the object counts of containers. Each object has one client at a
 * time.
 */
import { Violation } from './checker.ts';

const NAME = 'files-are-whole';

export function checkObject(name: string, expected: string | null, found: string | null): void {
  if (found !== expected)
    throw new Violation(NAME, `${name} is ${found ?? 'missing'}, expected ${expected ?? 'removed'}`);
}

export function checkBlock(upload: string, place: number, expected: string, found: string): void {
  if (found !== expected)
    throw new Violation(NAME, `block ${place} of ${upload} contains '${found}', expected '${expected}'`);
}

export function checkCount(what: string, expected: number, found: number): void {
  if (found !== expected) throw new Violation(NAME, `${what} counts ${found} objects, expected ${expected}`);
}
