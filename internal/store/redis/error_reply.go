package redis

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	goredis "github.com/redis/go-redis/v9"

	"github.com/locksidecar/locksidecar/internal/store"
)

// errorClass is what an error reply implies for the request.
type errorClass struct {
	reason    store.Reason
	certain   bool // the request had no effect
	reconnect bool // new connections may reach another server or use new credentials
}

var (
	classNotMaster       = errorClass{reason: store.ReasonUnavailable, certain: true, reconnect: true}
	classDemoted         = errorClass{reason: store.ReasonUnavailable, reconnect: true}
	classUnavailable     = errorClass{reason: store.ReasonUnavailable, certain: true}
	classBusy            = errorClass{reason: store.ReasonBusy, certain: true}
	classWriteRefused    = errorClass{reason: store.ReasonWriteRefused, certain: true}
	classUnauthenticated = errorClass{reason: store.ReasonAuthFailed, certain: true, reconnect: true}
	classDenied          = errorClass{reason: store.ReasonAuthFailed, certain: true}
	classNotRun          = errorClass{reason: store.ReasonFailed, certain: true}
	classUnknown         = errorClass{reason: store.ReasonFailed} // a script may have run in part
)

// knownReply describes the error replies that start with a prefix.
type knownReply struct {
	prefix string
	class  errorClass
	hint   string // the cause, in words that clients may see; optional
}

const (
	noAuthHint    = "the server requires a password (NOAUTH)"
	wrongPassHint = "the server rejects the user name or password (WRONGPASS)"
	noPermHint    = "the user may not use a command or key (NOPERM)"
)

// Proxies and managed services put ERR before some of the codes.
var knownReplies = []knownReply{
	{"READONLY ", classNotMaster, "the server is a read-only replica (READONLY)"},
	{"MASTERDOWN ", classNotMaster, "the server is a replica without a master (MASTERDOWN)"},
	{"ERR WAIT cannot be used with ", classDemoted, ""},
	{"UNBLOCKED ", classDemoted, ""}, // during WAIT
	{"LOADING ", classUnavailable, "the server is loading its data (LOADING)"},
	{"CLUSTERDOWN ", classUnavailable, "the cluster is down (CLUSTERDOWN)"},
	{"TRYAGAIN ", classUnavailable, ""},
	{"MOVED ", classUnavailable, ""},
	{"ASK ", classUnavailable, ""},
	{"CROSSSLOT ", classUnavailable, ""},
	{"ERR CROSSSLOT ", classUnavailable, ""},
	{"DENIED ", classUnavailable, "the server is in protected mode, and accepts only local connections (DENIED)"},
	{"ERR max number of clients", classUnavailable, "the server has reached maxclients"},
	{"BUSY ", classBusy, "the server is running a long script (BUSY)"},
	{"NOREPLICAS ", classWriteRefused, "the server has fewer replicas than min-replicas-to-write (NOREPLICAS)"},
	{"OOM ", classWriteRefused, "the server has reached maxmemory (OOM)"},
	{"MISCONF ", classWriteRefused, "the server cannot write to its disk (MISCONF)"},
	{"NOAUTH ", classUnauthenticated, noAuthHint},
	{"ERR NOAUTH ", classUnauthenticated, noAuthHint},
	{"WRONGPASS ", classUnauthenticated, wrongPassHint},
	{"ERR WRONGPASS ", classUnauthenticated, wrongPassHint},
	{"ERR AUTH ", classUnauthenticated, ""},
	{"ERR invalid password", classUnauthenticated, ""},
	{"NOPERM ", classDenied, noPermHint},
	{"ERR NOPERM ", classDenied, noPermHint},
	{"ERR The user executing the script ", classDenied, ""},
	{"ERR ACL failure in script", classDenied, ""}, // Redis 7.2 and later
	{"NOSCRIPT ", classNotRun, ""},
	{"ERR unknown command", classNotRun, ""},
}

func lookUpReply(text string) knownReply {
	text = stripScriptPosition(text)
	for _, known := range knownReplies {
		if strings.HasPrefix(text, known.prefix) {
			return known
		}
	}
	return knownReply{class: classUnknown}
}

func classify(text string) errorClass { return lookUpReply(text).class }

var unknownEval = regexp.MustCompile(`(?i)^ERR unknown command .eval`)

// explainReply converts a Redis error reply to an error. For a known reply, the error
// includes a hint that is safe to show to clients.
func explainReply(text string) error {
	hint := lookUpReply(text).hint
	if unknownEval.MatchString(text) {
		hint = "unsupported server: locks need EVAL and EVALSHA; see docs/deploy/stores/redis.md#compatible-servers"
	}

	if hint == "" {
		return replyError(text)
	}
	return fmt.Errorf("%w: %w", store.Public(hint), replyError(text))
}

// stripScriptPosition converts a script error of Redis 6 to the format of Redis 7:
// "ERR Error running script (call to f_…): @user_script:12: -OOM …" becomes "OOM …".
func stripScriptPosition(text string) string {
	const marker = "@user_script:"
	message := strings.TrimPrefix(text, "ERR ")
	oldFormat := strings.HasPrefix(message, "Error running script") || strings.HasPrefix(message, marker)
	_, cause, found := strings.CutLast(text, marker)
	if !oldFormat || !found {
		return text
	}

	text = strings.TrimLeft(cause, " 0123456789:-")
	if code, _, _ := strings.Cut(text, " "); code != strings.ToUpper(code) {
		return "ERR " + text
	}
	return text
}

// replyError is an error reply from the server.
type replyError string

// Error returns the reply up to its first quotation mark. Redis quotes the arguments of a
// command, which include tokens and passwords.
func (e replyError) Error() string {
	const maxLength = 200

	text := string(e)
	if quote := strings.IndexAny(text, "'`\"\r\n"); quote >= 0 {
		text = strings.TrimSpace(text[:quote]) + " …"
	}
	if len(text) > maxLength {
		text = strings.ToValidUTF8(text[:maxLength], "") + " …"
	}
	return text
}

// errorReply returns the full error reply that caused err, or "". It must not be logged.
func errorReply(err error) string {
	if reply, ok := errors.AsType[replyError](err); ok {
		return string(reply)
	}
	if reply, ok := errors.AsType[goredis.Error](err); ok {
		return reply.Error()
	}
	return ""
}

// isDenied reports whether an error of go-redis means that the command is forbidden or
// unsupported. Proxies and managed services say so in their own words, so every error reply
// counts, except those that are known to describe the state of the server.
func isDenied(err error) bool {
	text := errorReply(err)
	if text == "" || isFailure(err) { // after a failed handshake, the command was not sent
		return false
	}

	class := classify(text)
	return class == classDenied || class.reason == store.ReasonFailed
}
