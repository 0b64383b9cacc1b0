/** The bounded list of damaged items in the findings of a scrub. The log names all of them. */
import { abbreviate } from '../../base/index.ts';
import type { ScrubDamage, ScrubProgress } from '../../registry/index.ts';
import { isCopiedDamage } from '../damage/samples.ts';

/** With these limits, the progress fits into one registry command. */
const MAX_DAMAGED_JSON_BYTES = 40 << 10;
const MAX_PROBLEM_LENGTH = 200;

export type Findings = ScrubProgress['findings'];

const fits = (damaged: readonly ScrubDamage[]) => Buffer.byteLength(JSON.stringify(damaged)) <= MAX_DAMAGED_JSON_BYTES;
const isCopied = ({ problem }: ScrubDamage) => isCopiedDamage(problem);

/** Copied damage displaces other items, because the damage record does not have it, and backups must be marked. */
export function withDamage(findings: Findings, found: ScrubDamage): Findings {
  const damaged = [...findings.damaged, { ...found, problem: abbreviate(found.problem, MAX_PROBLEM_LENGTH) }];
  // A short item that still fits must not hide the omission.
  const isClosed = !isCopied(found) && mayOmitCopiedDamage(findings);
  while (!fits(damaged)) {
    // If all items are copied damage, -1 drops the new one.
    const dropped = damaged.findLastIndex((each) => !isCopied(each));
    damaged.splice(dropped, 1);
  }
  return { ...findings, damaged: isClosed ? findings.damaged : damaged, damagedCount: findings.damagedCount + 1 };
}

export const isTruncated = ({ damaged, damagedCount }: Findings): boolean => damagedCount > damaged.length;

export const mayOmitCopiedDamage = (findings: Findings): boolean =>
  isTruncated(findings) && findings.damaged.every(isCopied);
