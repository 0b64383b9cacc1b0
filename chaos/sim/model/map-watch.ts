/** Observes the maps of all owners of a run, and makes their leaves tiny where volumes age. */
import { supports } from '../../../src/base/index.ts';
import { AgingWatch, useTinyLeaves } from '../aging.ts';
import { watchServed } from '../ownership/bugs/bug.ts';
import type { Run } from './run.ts';

/** `check` throws the first violation. */
export function watchMaps({ cluster }: Run): { readonly counts: AgingWatch['counts']; check(): void } {
  let first: unknown = null;
  // A recovery can return to an earlier level, while the store keeps its extents.
  const hasReachedExtents = () => supports(cluster.log.highestLevel, 'extents');
  const watch = new AgingWatch(hasReachedExtents, (violation) => {
    first ??= violation;
  });
  cluster.onNode = ({ data: { services } }) => {
    if (cluster.settings.isAged) useTinyLeaves(services.volumes);
    watchServed(services, (served) => watch.watch(served));
  };
  return {
    counts: watch.counts,
    check() {
      if (first !== null) throw first;
    },
  };
}
