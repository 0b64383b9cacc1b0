/** Decides which findings the mutes cover. A mute covers only what the operator could see when setting it. */
import { crc32 } from 'node:zlib';
import { assessHealth } from '../../api/health/assessment.ts';
import { SEVERITIES } from '../../api/health/codes.ts';
import type { HealthFacts } from '../../api/health/facts.ts';
import type { HealthView } from '../../api/health/health.ts';
import type { HealthProblem } from '../../api/health/problem.ts';
import type { HealthMute } from '../../registry/index.ts';

/** More faults share one checksum, so that any change among them shows the finding again. */
const MAX_CHECKSUMS = 1024;

function checksumsOf({ keys }: Required<HealthProblem>): number[] {
  const all = keys().map((key) => crc32(key));
  return all.length <= MAX_CHECKSUMS ? all : [all.reduce((sum, checksum) => sum + checksum)];
}

export function muteOf(problem: Required<HealthProblem>, mutedUntil: string): HealthMute {
  const { code, severity, count } = problem;
  return { code, mutedUntil, severity, count, checksums: checksumsOf(problem) };
}

export function isUnexpired({ mutedUntil }: HealthMute, nowMs: number): boolean {
  return Date.parse(mutedUntil) > nowMs;
}

function covers(mute: HealthMute, problem: Required<HealthProblem>): boolean {
  if (mute.code !== problem.code || problem.count > mute.count) return false;
  if (SEVERITIES.indexOf(problem.severity) < SEVERITIES.indexOf(mute.severity)) return false;
  const known = new Set(mute.checksums);
  return checksumsOf(problem).every((checksum) => known.has(checksum));
}

export function assessWithMutes(facts: HealthFacts, stored: readonly HealthMute[]): HealthView {
  const mutes = stored.filter((mute) => isUnexpired(mute, facts.nowMs));
  const view = assessHealth(facts, (problem) => mutes.find((mute) => covers(mute, problem))?.mutedUntil ?? null);
  return mutes.length === 0 ? view : { ...view, mutes: mutes.map(({ code, mutedUntil }) => ({ code, mutedUntil })) };
}
