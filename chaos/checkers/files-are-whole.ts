/**
 * Verifies that an object is what its last acknowledged change has left, with all of its blocks as they were uploaded,
 * also for somebody who began to read before it was replaced; and that containers count what they have. Each object has
 * one client at a time.
 */
import { Violation } from './checker.ts';

const NAME = 'files-are-whole';

export function checkObject(name: string, expected: string | null, found: string | null): void {
  if (found !== expected)
    throw new Violation(NAME, `${name} is ${found ?? 'not there'}, and should be ${expected ?? 'removed'}`);
}

export function checkBlock(upload: string, place: number, expected: string, found: string): void {
  if (found !== expected)
    throw new Violation(NAME, `block ${place} of ${upload} has '${found}', and should have '${expected}'`);
}

export function checkCount(what: string, expected: number, found: number): void {
  if (found !== expected) throw new Violation(NAME, `${what} counts ${found} objects, and has ${expected}`);
}
