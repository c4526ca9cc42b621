#include "node/features/operator/resolver/resolver_job.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "node/features/operator/claims/account_claims.h"

#include <stdio.h>

const char *resolver_job_peek(struct resolver_job *job, struct bytes token, struct nats_jwt *jwt)
{
    const char *error = nats_jwt_peek(jwt, token, NATS_JWT_ACCOUNT);

    if (error != NULL)
        return error;
    if (job->key[0] == '\0')
        snprintf(job->key, sizeof job->key, "%s", jwt->subject);
    if (strcmp(job->key, jwt->subject) != 0)
        return "subject does not match jwt content";
    if (operator_trusts(job->trust, jwt->issuer))
        return NULL;
    return strcmp(jwt->issuer, job->trust->key) == 0
               ? "operator requires issuer to be a signing key"
               : "the issuer of the account is not trusted";
}

bool resolver_job_read(struct resolver_job *job, struct bytes token)
{
    struct nats_jwt jwt;

    job->error = resolver_job_peek(job, token, &jwt);
    /* The push would replace the valid token at once, and lock the account's users out until this one begins. */
    if (job->error == NULL && job->kind == JOB_UPDATE &&
        jwt.begins_s > (int64_t)(clock_wall_ns() / CLOCK_NS_PER_SEC))
        job->error = "the token is not valid yet";
    nats_jwt_fini(&jwt);
    /* So far the token only claims to have a trusted issuer. account_claims_read() verifies the signature. */
    if (job->error != NULL || (job->claims = account_claims_read(token, &job->error)) == NULL)
        return false;
    /* A flaw is an invalid part of a correctly signed token, such as one bad export. The token still applies. Refusing
     * it would keep the previous token in force, although the new one may revoke a user. */
    if (job->claims->flaw != NULL)
        log_ratelimited(LOG_WARN, "resolver.unusable", "account=%s reason=\"%s\"", job->key,
                        job->claims->flaw);
    return true;
}
