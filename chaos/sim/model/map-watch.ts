import { AgingWatch, useTinyLeaves } from '../aging.ts';
import { watchServed } from '../ownership/bugs/bug.ts';
import type { Run } from './run.ts';

export function watchMaps({ cluster }: Run): AgingWatch {
  const watch = new AgingWatch();
  cluster.onNode = ({ data: { services } }) => {
    if (cluster.settings.isAged) useTinyLeaves(services.volumes);
    watchServed(services, (served) => watch.watch(served));
  };
  return watch;
}
