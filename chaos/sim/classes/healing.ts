/** Damages objects that a move is about to copy, heals them, and checks their copies. */
import type { MoveOutcome, ObjectName } from '../../../src/blocker/index.ts';
import type { StoredObject } from '../../../src/blocker/memory-pool.ts';
import { UNUSED_OFFSET } from './guests.ts';
import { poolsWith, textOf } from './pools.ts';
import type { Run } from './run.ts';

const DAMAGE = Uint8Array.of(0xda);

export class Healings {
  private readonly run: Run;
  private readonly chance: number;
  private readonly damaged = new Map<string, ObjectName>();
  /** The number of unfinished moves of each object. */
  private readonly moving = new Map<string, number>();
  /**
   * The objects with a move that has failed, or has overlapped another. Its copy may have been read before the healing,
   * created after it, and never compared. Such damage remains until it is detected again.
   */
  private readonly unverified = new Set<string>();

  constructor(run: Run) {
    this.run = run;
    this.chance = run.random.chance(0.6) ? 0.3 : 0;
  }

  async watchMove(name: ObjectName, move: () => Promise<MoveOutcome>): Promise<MoveOutcome> {
    const { run, moving } = this;
    const key = textOf(name);
    if (moving.get(key)) this.unverified.add(key);
    moving.set(key, (moving.get(key) ?? 0) + 1);
    if (run.isDisturbed && !this.damaged.has(key) && run.random.chance(this.chance)) run.spawn(this.heal(name));
    const outcome = await move();
    if (outcome.kind === 'overtaken') this.unverified.add(key);
    moving.set(key, moving.get(key)! - 1);
    return outcome;
  }

  /** No move may be in flight. */
  checkAll(): void {
    for (const [key, name] of this.damaged) {
      const copies = this.copiesOf(name);
      if (!this.unverified.has(key) && !this.moving.get(key)) this.check(name, copies);
      else if (copies.some(isDamaged)) this.run.count('damage left by an unverified copy');
    }
  }

  private async heal(name: ObjectName): Promise<void> {
    const { run } = this;
    const [original] = this.copiesOf(name);
    if (original === undefined) return;
    const bytes = new Uint8Array(original.bytes.length);
    original.bytes.read(0, bytes);
    // A guest's copy-on-write may have inherited the damage of another object.
    if (isDamaged(original)) return;
    this.damaged.set(textOf(name), name);
    for (const pool of poolsWith(run, name)) pool.write(pool.find(name)!, UNUSED_OFFSET, DAMAGE);
    await run.sleep(40 * run.random.unit() ** 2);
    const healer = run.cluster.startProcess(null);
    const before = this.copiesOf(name);
    run.note('healing', textOf(name));
    await healer.store.restoreBlock(name, bytes);
    run.cluster.crash(healer);
    // A move has yet to compare the copies that it has created meanwhile.
    this.check(
      name,
      before.filter(({ removed }) => !removed),
    );
  }

  private check(name: ObjectName, copies: readonly StoredObject[]): void {
    if (copies.some(isDamaged))
      this.run.violate('healed-in-every-copy', `a copy of the healed object ${textOf(name)} is damaged`);
  }

  private copiesOf(name: ObjectName): StoredObject[] {
    return poolsWith(this.run, name).map((pool) => pool.find(name)!);
  }
}

function isDamaged({ bytes }: StoredObject): boolean {
  const byte = new Uint8Array(1);
  bytes.read(UNUSED_OFFSET, byte);
  return byte[0] !== 0;
}
