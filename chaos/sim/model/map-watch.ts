import { AgingWatch, useTinyLeaves } from '../aging.ts';
import { watchServed } from '../ownership/bugs/bug.ts';
import type { Run } from './run.ts';

/** `check` throws the first violation. */
export function watchMaps({ cluster }: Run): { readonly counts: AgingWatch['counts']; check(): void } {
  let first: unknown = null;
  const watch = new AgingWatch(
    () => true,
    (violation) => {
      first ??= violation;
    },
  );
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
