/** The first page: health, capacity, load and current activity. */
import { load, loadHistory } from '../stream.ts';
import { html, LoadCharts, Page } from '../ui.ts';

export function OverviewPage() {
  return html`<${Page} title="Overview"><${LoadCharts} samples=${loadHistory.value} stale=${load.value === null} /><//>`;
}
