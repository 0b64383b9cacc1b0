/** Planted bugs. A run must detect each of them, or a run without violations would prove nothing. */
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { AtEnd } from '../process/ending.ts';
import type { FaultKind } from './nemesis.ts';

const ROOT = join(import.meta.dirname, '../..');

export interface PlantedBug {
  readonly name: string;
  /** A description of the bug. */
  readonly mistake: string;
  /** The kind of fault that exposes it. */
  readonly shownBy: FaultKind;
  /** A seed whose faults expose it, and the checker that must report it. */
  readonly seed: number;
  readonly checker: string;
  readonly file: string;
  readonly from: string;
  readonly to: string;
}

export const BUGS: readonly PlantedBug[] = [
  {
    name: 'lease-without-end',
    mistake: 'an owner does not check its lease before it responds',
    shownBy: 'isolated-owner',
    seed: 1,
    checker: 'linearizability',
    file: 'src/volume/lease.ts',
    from: 'this.deadlineMs === Number.POSITIVE_INFINITY || this.clock.nowMs() < this.deadlineMs',
    to: 'true',
  },
  {
    name: 'volumes-given-away-too-early',
    mistake: 'a leader reassigns the volumes of an unresponsive node before its lease expires',
    shownBy: 'isolated-owner',
    seed: 1,
    checker: 'linearizability',
    file: 'src/registry/leases/core/table.ts',
    from: 'this.timeMs - sinceMs > this.timing.leaseMs + this.timing.driftMs',
    to: 'this.timeMs - sinceMs > this.timing.leaseMs / 2',
  },
  {
    name: 'journal-left-aside',
    mistake: 'a new owner starts from the last checkpoint without replaying the journal',
    shownBy: 'killed-host',
    seed: 1,
    checker: 'linearizability',
    file: 'src/mapper/open-log.ts',
    from: 'await this.replay(change);',
    to: '',
  },
];

/** Creates a copy of the program with the bug, and returns its launcher. */
export function plant({ file, from, to, name }: PlantedBug, atEnd: AtEnd): string {
  const copy = mkdtempSync(join(tmpdir(), 'planted-'));
  atEnd(() => rmSync(copy, { recursive: true }));
  for (const part of ['bin', 'src', 'package.json']) cpSync(join(ROOT, part), join(copy, part), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
  const path = join(copy, file);
  const text = readFileSync(path, 'utf8');
  if (text.split(from).length !== 2) throw new Error(`${file} does not contain the code that ${name} patches`);
  writeFileSync(path, text.replace(from, to));
  return join(copy, 'bin/archipelago.js');
}
