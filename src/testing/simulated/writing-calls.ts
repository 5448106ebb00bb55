/** The methods of the client and its objects that change something in the cluster. */
const WRITING_METHODS = [
  "append|appendBatch|put|del|commit|seek",
  "create|extend|delete",
  "changeSettings|trim|triggerSnapshot|roll|upgrade|seekGroup|forgetName",
  "(add|update|promote|remove|replace)Member|preferLeaders|transferLeadership",
  "(retry|drop)Jobs|(redrive|pause|resume|change|delete)Queue",
];

/** Matches a call such as `client.view().put()`. It can hang, and the timeline shows it. */
export const WRITES = new RegExp(`\\.(${WRITING_METHODS.join("|")})\\(\\)$`);
