/** Only a running node of version 0.4.0 forks this file, as its scrub process. */
import { refuseOutdatedParent } from '../job/outdated-parent.ts';

refuseOutdatedParent();
