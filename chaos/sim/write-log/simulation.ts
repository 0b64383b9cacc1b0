/**
 * One volume's write log under a guest, with a series of faults and operations. Each owner starts from the store alone,
 * and from the end that a registry has recorded. `oracle.ts` checks the data. The other checkers are:
 *
 * | Checker | Fails a run if |
 * |---|---|
 * | `one-map-record` | A block has two write-homes in flight |
 * | `one-response` | A request has two responses |
 * | `full-store` | A write is logged after the store has refused an append or a write-home |
 * | `bounded` | The overlay exceeds its limit by more than a write, or the slots exceed what their frames need |
 * | `unwritten` | The volume below is unchanged after a drain, although a change was acknowledged |
 * | `corrupt` | A takeover refuses an undamaged log, or one that was drained and trimmed after an accepted loss |
 * | `liveness` | The run stalls, or a request fails or the log stays in use after the last fault |
 */
import { ArchipelagoError, BufferPool } from '../../../src/base/index.ts';
import { encryptStore, openMemoryStore } from '../../../src/blocker/index.ts';
import { IO_READ } from '../../../src/volume/index.ts';
import { WriteLog } from '../../../src/volume/write-log/write-log.ts';
import { Violation } from '../../checkers/checker.ts';
import { isEncryptedSeed, SIM_KEY } from '../encryption.ts';
import { type Report, Stuck } from '../scenario.ts';
import { eachTurn } from '../turns.ts';
import { Below, Blocks } from './blocks.ts';
import { BLOCK_BYTES, BLOCK_CELLS } from './cells.ts';
import { Guest, type Owner } from './guest.ts';
import { Oracle } from './oracle.ts';
import { SlotObjects } from './slot-objects.ts';
import { Process, World } from './world.ts';

const KIB = 1024;
const SIZES = { slotBytes: 64 * KIB, frameBytes: 32 * KIB, loggedBytes: 8 * KIB };
const LIMITS = [16 * KIB, 64 * KIB, 256 * KIB];
/** Several times what the largest log needs, with its cancels while a block cannot go home. */
const MAX_SLOTS = 128;
const STEPS = 12;
/** Longer than the log's idle time. */
const IDLE_MS = 7000;
const DEADLINE_MS = 600_000;
/** Several times the longest run, so that a livelock ends soon. */
const MAX_EVENTS = 50_000;
const SIM_CIPHER = encryptStore(openMemoryStore(), SIM_KEY).cipher;

export class WriteLogSimulation {
  private readonly world: World;
  private readonly plant: (log: WriteLog) => void;
  private readonly isEncrypted: boolean;
  private readonly blocks: Blocks;
  private readonly slots: SlotObjects;
  private readonly oracle: Oracle;
  private readonly guest: Guest;
  /** Released buffers are overwritten, so that any later use shows. */
  private readonly pool = new BufferPool();
  private owner!: Owner;
  private processes: Process[] = [];
  private isStopped = false;
  private limitBytes: number;
  /** The most that the overlay may hold: the highest limit of this owner, or its replay. */
  private allowedBytes = 0;
  private recordedEnd = 0;
  private epoch = 0;
  private step = 'the start';

  constructor(seed: number, plant: (log: WriteLog) => void) {
    this.world = new World(seed);
    this.plant = plant;
    this.isEncrypted = isEncryptedSeed(seed);
    this.blocks = new Blocks(this.world.pick([2, 5, 20]));
    this.slots = new SlotObjects(this.world);
    this.oracle = new Oracle(this.blocks.values.length);
    this.guest = new Guest(this.world, this.oracle, this.blocks.values.length);
    this.limitBytes = this.world.pick(LIMITS);
    const { release } = this.pool;
    Object.assign(this.pool, { release: (bytes: Uint8Array) => release(bytes.fill(0xcc)) });
  }

  async run(): Promise<Report> {
    const { world } = this;
    let isOver = false;
    let events = 0;
    this.play().then(
      () => {
        isOver = true;
      },
      (error: unknown) => world.fail(error),
    );
    await eachTurn(() => {
      if (world.failure !== null) throw world.failure;
      if (isOver) return false;
      this.checkBounds();
      if (++events > MAX_EVENTS || !world.scheduler.step(DEADLINE_MS)) throw new Stuck(`${this.step} does not end`);
      return true;
    });
    const { crashes = 0, pauses = 0, handovers = 0, failovers = 0, ...counts } = world.counts;
    const acknowledgedWrites = this.guest.acknowledgedChanges;
    return { totals: { events, crashes, pauses, handovers, failovers, acknowledgedWrites }, counts };
  }

  private async play(): Promise<void> {
    const { world, guest } = this;
    world.stallRate = world.pick([0, 0.01, 0.05]);
    const errorRate = world.pick([0, 0.002, 0.01]);
    const steps = Object.entries(this.steps);
    await this.takeOver();
    for (let count = 0; count < STEPS; count++) {
      world.errorRate = errorRate;
      await this.work(world.pick([5, 30, 100]));
      const [name, step] = world.pick(steps);
      this.step = name;
      await step();
      if (world.random.chance(0.3)) this.recordedEnd = Math.max(this.recordedEnd, this.owner.log.end);
    }
    this.step = 'the run without faults';
    world.errorRate = 0;
    this.setFull(false, false);
    this.blocks.broken.clear();
    // Failures that are on their way end first.
    await world.sleep(1000);
    await this.quiesce();
    const { errors } = guest;
    await this.work(30);
    await this.quiesce();
    await world.sleep(IDLE_MS);
    this.checkBelow('the idle volume');
    if (this.slots.bytes > 4 * KIB) throw new Stuck(`the slots of an idle volume hold ${this.slots.bytes} bytes`);
    await this.steps.kill();
    this.readAll();
    await this.quiesce();
    if (guest.errors > errors) throw new Stuck('a request has failed after the last fault');
  }

  private readonly steps = {
    kill: async () => {
      this.world.count('crashes');
      this.owner.process.isDead = true;
      await this.takeOver();
    },
    /** The stale owner continues during or after the takeover, with the requests that it has. */
    pause: async () => {
      const { process } = this.owner;
      this.world.count('pauses');
      process.pause();
      this.world.scheduler.in(this.world.pick([1, 5, 50]) * this.world.random.unit(), () => process.resume());
      await this.takeOver();
    },
    /** Leaves gaps in the log, and changes in place without their cancel. The next owner ends the same way. */
    stall: async () => {
      for (const requests of [40, this.world.pick([1, 5, 40])]) {
        this.slots.stalledShare = this.world.pick([0.3, 1]);
        this.guest.budget = requests;
        this.guest.fill();
        await this.world.sleep(8);
        this.slots.stalledShare = 0;
        await this.steps.kill();
      }
    },
    /** An owner is replaced during its takeover, and continues it. */
    race: async () => {
      this.guest.connect(null);
      const { log, process } = this.startOwner();
      // The takeover of a stale owner may fail, but must not report damage.
      log.takeOver(this.recordedEnd).then(
        () => log.setLimit(0),
        (error: ArchipelagoError) => error.code === 'corrupt' && this.world.fail(error),
      );
      await this.world.sleep(3 * this.world.random.unit());
      process.pause();
      this.world.scheduler.in(60 * this.world.random.unit(), () => process.resume());
      await this.takeOver();
    },
    snapshot: async () => {
      if (await this.drain()) this.takeSnapshot();
    },
    handover: async () => {
      const isDrained = await this.drain();
      this.world.count(isDrained ? 'handovers' : 'handoversWithReplay');
      this.recordedEnd = Math.max(this.recordedEnd, this.owner.log.end);
      this.owner.log.stop(new ArchipelagoError('stale-epoch', 'the volume was handed over'));
      await this.takeOver();
      if (isDrained && this.owner.log.heldBytes > 0) throw new Violation('bounded', 'a drained log was replayed');
    },
    /** Like `standby cleanup`, which discards a volume if its map equals that of a snapshot. */
    cleanUp: async () => {
      if (!(await this.drain())) return;
      this.takeSnapshot();
      const { acknowledgedChanges } = this.guest;
      await this.work(2);
      await this.quiesce();
      await this.steps.kill();
      if (!(await this.drain())) return;
      this.world.count('cleanUps');
      if (this.guest.acknowledgedChanges > acknowledgedChanges && !this.blocks.owned.includes(1))
        throw new Violation('unwritten', 'a volume with an acknowledged change equals its snapshot');
    },
    loseSlot: async () => {
      if (this.slots.count === 0) return;
      // The design cannot detect the loss of frames beyond the recorded end that no other frame confirms.
      this.recordedEnd = Math.max(this.recordedEnd, this.owner.log.end);
      for (const process of this.processes.splice(0)) process.isDead = true;
      this.world.errorRate = 0;
      await this.takeOver(this.slots.damage(this.epoch));
    },
    /** Like `volume accept`: the registry forgets the log's end, and the owner empties what is left of the log. */
    acceptLoss: async () => {
      const { world, blocks } = this;
      if (this.slots.count === 0) return;
      for (const process of this.processes.splice(0)) process.isDead = true;
      world.errorRate = 0;
      blocks.broken.clear();
      this.guest.connect(null);
      for (let count = world.pick([1, 1, 3]); count > 0; count--) this.slots.damage(this.epoch);
      const { log, process } = this.startOwner();
      const { damage } = await log.takeOver(0, true);
      world.count(damage === null ? 'unnoticedLosses' : 'salvagedLogs');
      await log.drain();
      await log.trimmed();
      process.isDead = true;
      blocks.fenceAll(this.epoch);
      this.oracle.restartFrom(blocks.values);
      this.recordedEnd = log.end;
      await this.takeOver();
    },
    fill: async () => {
      const isFull = this.slots.isFull || this.blocks.isFull;
      this.setFull(!isFull && this.world.random.chance(0.6), !isFull && this.world.random.chance(0.6));
    },
    breakBlock: async () => {
      if (this.blocks.broken.size > 0) this.blocks.broken.clear();
      else this.blocks.broken.add(this.world.random.below(this.blocks.values.length / BLOCK_CELLS));
    },
    changeLimit: async () => {
      this.limitBytes = this.world.pick([0, ...LIMITS]);
      this.setLimit(this.limitBytes);
    },
    /** The node's budget changes while writes wait for memory. */
    varyLimit: async () => {
      for (let count = 0; count < 6; count++) {
        this.world.count('limitChanges');
        this.setLimit(this.world.pick([0, 4 * KIB, ...LIMITS]));
        await this.work(8);
      }
      this.setLimit(this.limitBytes);
    },
    /** A drain while the guest continues, as when the log is disabled. */
    drainUnderLoad: async () => {
      this.guest.budget = 30;
      // A failed drain leaves the log as it was.
      await this.owner.log.drain().catch(() => this.world.count('failedDrains'));
    },
    idle: () => this.world.sleep(IDLE_MS),
  };

  /** Returns once the guest has submitted the requests. The last ones are still in flight. */
  private async work(requests: number): Promise<void> {
    this.guest.budget = requests;
    this.guest.isPaused = false;
    await this.waitUntil(() => this.guest.budget === 0);
    await this.world.sleep(2 * this.world.random.unit());
  }

  private async quiesce(): Promise<void> {
    this.guest.budget = 0;
    this.guest.isPaused = true;
    await this.waitUntil(() => this.guest.inFlight === 0);
  }

  private async waitUntil(isDone: () => boolean): Promise<void> {
    for (let delayMs = 0.5; this.isStopped || !isDone(); delayMs *= 1.1) {
      if (this.isStopped) await this.takeOver();
      this.guest.fill();
      await this.world.sleep(delayMs);
    }
  }

  /** Pauses the guest and drains the log. Returns false if that fails. */
  private async drain(): Promise<boolean> {
    this.setLimit(Math.min(this.limitBytes, 8 * KIB));
    await this.quiesce();
    const error = await this.owner.log.drain().catch((cause: unknown) => cause);
    this.setLimit(this.limitBytes);
    if (error !== undefined) this.world.count('failedDrains');
    return error === undefined;
  }

  private takeSnapshot(): void {
    this.world.count('snapshots');
    this.checkBelow('a snapshot');
    this.blocks.owned.fill(0);
  }

  private checkBelow(what: string): void {
    this.blocks.fenceAll(this.epoch);
    this.oracle.checkRead(what, 0, [...this.blocks.values], this.oracle.now());
    if (!this.owner.log.isDrained) throw new Stuck(`${what} has blocks that are not home`);
  }

  private checkBounds(): void {
    const heldBytes = this.owner?.log.heldBytes ?? 0;
    if (heldBytes > this.allowedBytes + SIZES.loggedBytes + 4 * KIB || this.slots.count > MAX_SLOTS)
      throw new Violation('bounded', `the log has ${heldBytes} bytes in memory, and ${this.slots.count} slots`);
  }

  private setLimit(bytes: number): void {
    this.allowedBytes = Math.max(this.allowedBytes, bytes);
    this.owner.log.setLimit(bytes);
  }

  private setFull(slots: boolean, blocks: boolean): void {
    this.slots.isFull = slots;
    this.blocks.isFull = blocks;
    if (slots || blocks) return;
    this.owner.process.hasSeenFull = false;
    this.owner.log.spaceFreed();
  }

  /** Starts owners until one has the log. `restore` repairs the damage that a takeover may report. */
  private async takeOver(restore?: () => void): Promise<void> {
    this.guest.connect(null);
    for (let repair = restore; ; ) {
      const owner = this.startOwner();
      const error = await owner.log.takeOver(this.recordedEnd).then(
        () => null,
        (cause: ArchipelagoError) => cause,
      );
      if (error === null) {
        this.serve(owner);
        return;
      }
      if (error.code === 'corrupt' && repair !== undefined) {
        this.world.count('refusedLogs');
        repair();
        repair = undefined;
      } else if (error.code !== 'timeout') throw error;
    }
  }

  private serve(owner: Owner): void {
    this.world.count('failovers');
    this.world.count('replayedPages', owner.log.heldBytes / (4 * KIB));
    this.owner = owner;
    this.allowedBytes = owner.log.heldBytes;
    this.isStopped = false;
    this.guest.connect(owner);
    this.setLimit(this.limitBytes);
    // A read fences its blocks, so some owners must start without this one.
    if (this.world.random.chance(0.5)) this.readAll();
  }

  /** Each block has its own read, so that a missing object hides no other. */
  private readAll(): void {
    for (let first = 0; first < this.blocks.values.length; first += BLOCK_CELLS)
      this.guest.submit(IO_READ, first, BLOCK_CELLS);
  }

  private startOwner(): Owner {
    const { world } = this;
    const process = new Process(world, ++this.epoch);
    const below = new Below(world, this.blocks, process);
    const isErasureCoded = world.random.chance(0.5);
    const log: WriteLog = new WriteLog({
      logId: 7,
      epoch: this.epoch,
      blockSizeBytes: BLOCK_BYTES,
      isErasureCoded: () => isErasureCoded,
      store: this.slots.storeOf(process),
      below,
      cipher: this.isEncrypted ? SIM_CIPHER : undefined,
      pool: this.pool,
      clock: process,
      later: (run) => process.setTimer(0.05, run),
      onStopped: () => {
        if (this.owner?.log === log) this.isStopped = true;
      },
      sizes: SIZES,
    });
    markSplits(log, below);
    this.plant(log);
    this.processes.push(process);
    return { process, below, log };
  }
}

function markSplits(log: WriteLog, below: Below): void {
  const homes = log['homes'];
  const writeLocked = homes.writeLocked.bind(homes);
  homes.writeLocked = (range) => {
    below.isSplitting = true;
    const written = writeLocked(range);
    below.isSplitting = false;
    return written;
  };
}
