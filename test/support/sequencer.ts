/** Orders the test files, so that all workers are busy until the end. */
import { relative } from 'node:path';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** These are the first in a shared worker, because the cost of fork(2) grows with the memory of the worker. */
const STARTS_PROCESSES = /^test\/(e2e|bin|blocker\/file|daemon|gateway\/cli)\//;

/**
 * Files in a process of their own start in this order, the slowest first. In a fresh clone, Vitest would go by their
 * size, but a long scenario can be a short file.
 */
const SLOWEST_FIRST = [
  /^test\/e2e\/(openstack|manual|upgrades|installation|recovery|rados)\//,
  /^test\/e2e\//,
  /^test\/chaos\//,
];

export class Sequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const byPatterns = (patterns: readonly RegExp[]) => {
      const rank = ({ moduleId }: TestSpecification) =>
        [...patterns, /^/].findIndex((pattern) => pattern.test(relative(this.ctx.config.root, moduleId)));
      return (a: TestSpecification, b: TestSpecification) => rank(a) - rank(b);
    };
    // Neighboring files run the same code, which V8 has then already optimized.
    const shared = files
      .filter(({ project }) => !project.config.isolate)
      .sort((a, b) => (a.moduleId < b.moduleId ? -1 : 1));
    const isolated = await super.sort(files.filter(({ project }) => project.config.isolate));
    // Files that share workers are short, so they fill the end.
    return [...isolated.sort(byPatterns(SLOWEST_FIRST)), ...shared.sort(byPatterns([STARTS_PROCESSES]))];
  }
}
