/** The pages of the dashboard, in the order of the navigation. */

import type { OperationId } from '../../../api/admin.ts';
import type { IconName } from './components/icon.ts';
import type { View } from './html.ts';
import { AccountsPage } from './pages/accounts/list.ts';
import { BackupsPage } from './pages/backups/list.ts';
import { EventsPage } from './pages/events.ts';
import { JobsPage } from './pages/jobs.ts';
import { NodesPage } from './pages/nodes/page.ts';
import { OverviewPage } from './pages/overview.ts';
import { SchedulesPage } from './pages/schedules/list.ts';
import { SpacePage } from './pages/space.ts';
import { TokensPage } from './pages/tokens.ts';
import { TrashPage } from './pages/trash.ts';
import { VolumePage } from './pages/volumes/detail.ts';
import { FamilyPage } from './pages/volumes/family.ts';
import { VolumesPage } from './pages/volumes/list.ts';

export interface PageEntry {
  /** A segment `:name` becomes a property of the view. */
  path: string;
  view(parameters: never): View;
  /** The entry in the navigation, if the page has one. */
  link?: { text: string; icon: IconName };
  /** The page is only for roles that may call this operation. */
  needs?: OperationId;
}

export const PAGES: readonly PageEntry[] = [
  { path: '/', view: OverviewPage, link: { text: 'Overview', icon: 'overview' } },
  { path: '/volumes', view: VolumesPage, link: { text: 'Volumes', icon: 'volume' } },
  { path: '/volumes/:id', view: VolumePage },
  { path: '/volumes/:id/family', view: FamilyPage },
  { path: '/nodes', view: NodesPage, link: { text: 'Nodes', icon: 'node' } },
  { path: '/schedules', view: SchedulesPage, link: { text: 'Schedules', icon: 'schedule' } },
  { path: '/backups', view: BackupsPage, link: { text: 'Backups', icon: 'backup' }, needs: 'listBackups' },
  { path: '/jobs', view: JobsPage, link: { text: 'Jobs', icon: 'job' } },
  { path: '/events', view: EventsPage, link: { text: 'Events', icon: 'event' } },
  { path: '/space', view: SpacePage, link: { text: 'Space', icon: 'space' } },
  { path: '/trash', view: TrashPage, link: { text: 'Trash', icon: 'remove' } },
  { path: '/accounts', view: AccountsPage, link: { text: 'Accounts', icon: 'account' } },
  { path: '/tokens', view: TokensPage, link: { text: 'Tokens', icon: 'token' }, needs: 'listTokens' },
];
