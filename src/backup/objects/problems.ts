/** The bounded lists of problems in the results of backups and restores. */
import { MAX_LISTED_PROBLEMS, type ObjectProblems } from '../../api/backups/objects.ts';
import type { ObjectKey } from '../../objects/index.ts';

export const pathOf = ({ account, container, name }: ObjectKey) =>
  `/${[account, container, name].filter(Boolean).join('/')}`;

/** Consecutive problems of one object count once. */
export class ProblemList {
  readonly view: ObjectProblems = { count: 0, first: [] };
  private lastPath = '';
  private readonly limit: number;

  constructor(limit = MAX_LISTED_PROBLEMS) {
    this.limit = limit;
  }

  add(key: ObjectKey, problem: string): void {
    const path = pathOf(key);
    if (key.name !== '' && path === this.lastPath) return;
    this.lastPath = path;
    if (this.view.count++ < this.limit) this.view.first.push({ path, problem });
  }
}
