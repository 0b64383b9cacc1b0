/** The life of one virtual machine: it migrates, crashes and is started twice, while tools read its disk. */
import type { Prng } from '../../../src/base/index.ts';
import type { SimNode } from '../ownership/randomized/node.ts';
import { Guest, TRANSPORTS } from './guest.ts';
import { MAX_GUESTS } from './oracle.ts';
import type { WritersSimulation } from './simulation.ts';

const POLL_MS = 10;

export class Guests {
  readonly all: Guest[] = [];
  readonly counts = { liveMigrations: 0, cancelledMigrations: 0, guestCrashes: 0, secondGuests: 0, readers: 0 };
  /** The sources of migrations, which may stay connected. */
  private readonly sources: Guest[] = [];
  private readonly sim: WritersSimulation;
  private readonly random: Prng;
  private readonly transports: typeof TRANSPORTS | (typeof TRANSPORTS)[number][];

  constructor(sim: WritersSimulation, random: Prng) {
    this.sim = sim;
    this.random = random;
    this.transports = this.oneOf([TRANSPORTS, ['process'], ['tcp'], ['tcp', 'process']]);
  }

  get running(): Guest[] {
    return this.all.filter(({ hasExited }) => !hasExited);
  }

  /** Resolves after the faults, once all requests have completed and a guest has written. */
  async live(): Promise<void> {
    const { sim, random } = this;
    const episodes = [this.migrate, this.crash, this.startTwice, this.read];
    const drawn = [...episodes, ...episodes.flatMap((episode) => (random.chance(0.4) ? [episode, episode] : []))];
    let guest = await this.restart();
    while (!sim.isEnding && this.all.length < MAX_GUESTS - 4) {
      await sim.sleep(800 * random.unit());
      guest = await (guest.hasExited || guest.isRefused ? this.restart() : this.oneOf(drawn).call(this, guest));
    }
    await this.until(() => sim.isEnding && this.all.every(({ inFlight }) => inFlight === 0));
    while (!(await guest.write()) || !(await guest.flush())) {
      if (guest.hasExited || guest.isRefused) guest = await this.restart();
    }
  }

  /** The power has failed on all nodes. Guests on other hosts survive. */
  powerFailed(): void {
    for (const guest of this.running) if (guest.options.transport !== 'tcp') guest.exit('vanishes');
  }

  private create(node: SimNode = this.oneOf(this.sim.nodes)): Guest {
    const used = new Set(this.running.map(({ options }) => options.host));
    const host = Array.from({ length: used.size + 1 }, (_, at) => at + 1).find((each) => !used.has(each)) as number;
    const options = { number: this.all.length + 1, node, transport: this.oneOf(this.transports), host };
    const guest = new Guest(this.sim, options, this.random.fork());
    this.all.push(guest);
    return guest;
  }

  private run(guest: Guest): Guest {
    guest.run(this.oneOf([0, 0.1, 0.5, 0.5, 0.9]));
    return guest;
  }

  /** Ends all guests, and starts the next one. */
  private async restart(): Promise<Guest> {
    for (const guest of this.running) guest.exit('crashes');
    await this.sim.sleep(100 * this.random.unit() ** 2);
    const guest = this.create();
    await guest.start();
    return this.run(guest);
  }

  /** The guest's last write may outlive it. */
  private async crash(guest: Guest): Promise<Guest> {
    this.counts.guestCrashes++;
    void guest.write();
    await this.sim.sleep(20 * this.random.unit());
    return this.restart();
  }

  private async migrate(source: Guest): Promise<Guest> {
    const { sim, random } = this;
    const target = this.create();
    await target.start();
    await sim.sleep(500 * random.unit());
    source.setRunning(false);
    await this.until(() => source.inFlight === 0);
    if (!(await source.flush()) || source.isRefused || target.hasExited || random.chance(0.15)) {
      this.counts.cancelledMigrations++;
      if (random.chance(0.5)) await target.flush();
      target.exit('quits');
      source.setRunning(true);
      return source;
    }
    this.counts.liveMigrations++;
    sim.reached('switch', target.options.node);
    await sim.sleep(100 * random.unit());
    this.sources.push(source);
    this.run(target);
    if (random.chance(0.25)) void this.quitLater(source);
    // The guard would refuse a target without the mark only after 20 s, so the source must stay that long.
    else if (random.chance(0.8)) await target.write();
    return target;
  }

  private async quitLater(guest: Guest): Promise<void> {
    await this.sim.sleep(1_500 * this.random.unit());
    await guest.flush();
    guest.exit('quits');
  }

  /** The first guest may be frozen meanwhile, as on a host that is presumed dead. */
  private async startTwice(first: Guest): Promise<Guest> {
    const { sim, random } = this;
    this.counts.secondGuests++;
    for (const source of this.sources.splice(0)) source.exit('quits');
    const second = this.create(random.chance(0.3) ? first.options.node : undefined);
    sim.oracle.excused.add(first).add(second);
    await second.start();
    if (random.chance(0.4)) {
      await second.read();
      await sim.sleep(300 * random.unit());
      await first.write();
    }
    if (random.chance(0.6)) {
      first.setRunning(false);
      if (random.chance(0.6)) await first.flush();
      else first.loseConnections();
    }
    this.run(second);
    await sim.sleep(1_500 * random.unit());
    if (random.chance(0.4)) second.setRunning(false);
    first.setRunning(true);
    await sim.sleep(1_500 * random.unit());
    const [survivor, other] = first.isRefused || random.chance(0.3) ? [second, first] : [first, second];
    other.exit('crashes');
    survivor.setRunning(true);
    return survivor;
  }

  /** A reader takes a ticket, after which the writer must claim the volume again. */
  private async read(guest: Guest): Promise<Guest> {
    this.counts.readers++;
    const reader = this.create();
    void reader.start().then(() => {
      reader.run(0);
      return this.quitLater(reader);
    });
    return guest;
  }

  private async until(isMet: () => boolean): Promise<void> {
    while (!isMet()) await this.sim.sleep(POLL_MS);
  }

  private oneOf<const Value>(values: readonly Value[]): Value {
    return values[this.random.below(values.length)] as Value;
  }
}
