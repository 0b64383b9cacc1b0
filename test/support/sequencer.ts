/** Orders the files that share worker processes. The others keep Vitest's order, which starts with the slowest. */
import { relative } from 'node:path';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** These run first, because the cost of fork(2) grows with the memory of the worker. */
const STARTS_PROCESSES = /^test\/(e2e|bin|blocker\/file|daemon|gateway\/cli)\//;

export class Sequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification) =>
      STARTS_PROCESSES.test(relative(this.ctx.config.root, moduleId)) ? 0 : 1;
    // Neighboring files run the same code, which V8 has then already optimized.
    const shared = files
      .filter(({ project }) => !project.config.isolate)
      .sort((a, b) => rank(a) - rank(b) || (a.moduleId < b.moduleId ? -1 : 1));
    return [...shared, ...(await super.sort(files.filter(({ project }) => project.config.isolate)))];
  }
}
