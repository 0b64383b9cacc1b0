import type { Site } from '../site.ts';
import type { View } from '../view.ts';
import { checkAnswers } from './answer.ts';
import { checkDestruction } from './destruction.ts';
import { grantsOf, revocationOf } from './grants.ts';
import { History } from './history.ts';
import { checkNewReaders, checkRevocation, checkShare, checkVacatedNames } from './readers.ts';
import type { Transition } from './transition.ts';
import { checkRestores, checkVersions } from './trash.ts';

/** Judges the steps of one sequence, and throws a `Violation` for the first property that fails. */
export class Oracle {
  readonly history = new History();
  /** The number of promises that restores have tested. */
  restores = 0;
  private readonly site: Site;
  private readonly uploaded = new Set<string>();

  constructor(site: Site) {
    this.site = site;
  }

  async judge(transition: Transition): Promise<void> {
    const { step, after } = transition;
    const { site, history } = this;
    if ('content' in step) this.uploaded.add(step.content);
    const [grants, revocation] = [await grantsOf(transition), await revocationOf(transition)];
    checkDestruction(transition, this.uploaded);
    await checkNewReaders(transition, grants, history);
    await checkVacatedNames(transition);
    checkShare(transition, grants);
    await checkRevocation(transition, revocation);
    await history.record(transition, grants, revocation);
    await checkVersions(site, history.departures);
    const changed = history.departures.filter(({ changedBy }) => changedBy === step.id);
    this.restores += await checkRestores(site, after, changed);
    await checkAnswers(site, after);
  }

  async finish(view: View): Promise<void> {
    this.restores += await checkRestores(this.site, view, this.history.departures);
  }
}
