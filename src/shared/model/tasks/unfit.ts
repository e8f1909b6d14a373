/**
 * What the status of a task says that was rejected since its node may no longer run it. The task itself did
 * not fail: whoever puts another in its place knows it by this message.
 */
export const UNFIT_MESSAGE = 'task rejected by constraint enforcer';
export const UNFIT_ERR = 'assigned node no longer meets constraints';
