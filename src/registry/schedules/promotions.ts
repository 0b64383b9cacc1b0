/** What a primary records when a standby has taken over the volumes of one of its schedules. */
import { z } from 'zod';
import { FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { checkTime } from '../names.ts';
import { promotionNotice, type Schedule, scheduleRecord } from './records.ts';
import { scheduleOf } from './schedules.ts';

/** The oldest are dropped. If the target still has one of them, the schedule pauses again. */
const MAX_PROMOTIONS = 64;

export const promotionCommands = {
  /** Pauses the schedule, unless the promotion was accepted before. */
  noticePromotion: command(
    { scheduleId: z.string(), promotion: promotionNotice },
    scheduleRecord,
    (state, { scheduleId, promotion }) => {
      const schedule = scheduleOf(state, scheduleId);
      checkTime(promotion.noticedAt);
      const { promotions = [] } = schedule;
      const known = promotions.find(({ id }) => id === promotion.id);
      if (known?.isAccepted || (known && schedule.paused)) return schedule;
      const all = known ? promotions : [...promotions, { ...promotion, isAccepted: false }].slice(-MAX_PROMOTIONS);
      return state.putSchedule({ ...schedule, paused: true, promotions: all });
    },
    FEATURES.standby,
  ),

  /** Names the promotions, so that an entry that commits late never accepts a later one. */
  acceptPromotions: command(
    { scheduleId: z.string(), ids: z.array(z.string()) },
    scheduleRecord,
    (state, { scheduleId, ids }) => {
      const schedule = scheduleOf(state, scheduleId);
      const promotions = schedule.promotions?.map((each) =>
        ids.includes(each.id) ? { ...each, isAccepted: true } : each,
      );
      return promotions === undefined ? schedule : state.putSchedule({ ...schedule, promotions });
    },
    FEATURES.standby,
  ),
};

export const openPromotionsOf = ({ promotions = [] }: Schedule) => promotions.filter(({ isAccepted }) => !isAccepted);
