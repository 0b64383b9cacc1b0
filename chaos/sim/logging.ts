/** Lets the served volumes of a simulation use their write logs, with limits that a few writes reach. */
import { type Clock, type Prng, silentLog } from '../../src/base/index.ts';
import type { LogSpace } from '../../src/blocker/index.ts';
import { type BudgetedLog, LogBudget } from '../../src/volume/write-log/budget.ts';
import { PAGE_BYTES } from '../../src/volume/write-log/frames.ts';

const PLENTY = 1 << 30;
const QUOTA_OBJECTS = 8;

export interface Logging {
  /** The highest limit of a volume's overlay. */
  readonly limitBytes: number;
  /** Makes the policy log overwrites at any queue depth. */
  readonly isErasureCoded: boolean;
  /** Limits each log to a few blocks. */
  readonly hasQuota: boolean;
}

export function drawLogging(random: Prng): Logging {
  return {
    limitBytes: [1, 2, 4, 16, 64][random.below(5)]! * PAGE_BYTES,
    isErasureCoded: random.chance(0.5),
    hasQuota: random.chance(0.2),
  };
}

export function logSpaceOf({ isErasureCoded, hasQuota }: Logging, isFull: boolean): LogSpace {
  const free = isFull ? 0 : PLENTY;
  const quota = hasQuota && { blockQuota: { bytes: free, objects: QUOTA_OBJECTS } };
  return { slotBytes: free, slots: free, blockBytes: free, isErasureCoded, ...quota };
}

/** The budgets of all processes of one run. */
export class LogBudgets {
  private readonly logging: Logging;
  private readonly budgets: LogBudget[] = [];

  constructor(logging: Logging) {
    this.logging = logging;
  }

  get counts(): Record<string, number> {
    const sums: Record<string, number> = {};
    for (const { counters } of this.budgets)
      for (const [name, count] of Object.entries(counters)) sums[name] = (sums[name] ?? 0) + count;
    return sums;
  }

  create(clock: Clock, isFull: () => boolean): LogBudget {
    const measure = async () => logSpaceOf(this.logging, isFull());
    return this.adopt(
      new LogBudget({ memoryBytes: () => PLENTY, countNodes: () => 1, measure, clock, log: silentLog }),
    );
  }

  /** Caps the limits that a budget assigns. Its lowest one exceeds what most runs write. */
  adopt(budget: LogBudget): LogBudget {
    const capped = new WeakSet<BudgetedLog>();
    const add = budget.add.bind(budget);
    budget.add = (log) => {
      if (!capped.has(log)) {
        const setLimit = log.setLimit.bind(log);
        log.setLimit = (bytes, blocks) => setLimit(Math.min(bytes, this.logging.limitBytes), blocks);
        capped.add(log);
      }
      add(log);
    };
    this.budgets.push(budget);
    return budget;
  }
}
