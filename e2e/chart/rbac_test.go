package charttest

import (
	"context"
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
)

// operator is a service account that may do everything, in all namespaces.
var operator = account("shop", "operator")

func account(namespace, name string) user.Info { return serviceaccount.UserInfo(namespace, name, "") }

// rbac returns an authorizer for the Roles and RoleBindings among the objects.
func rbac(objects []runtime.Object) authorizer.AuthorizerFunc {
	return func(_ context.Context, request authorizer.Attributes) (authorizer.Decision, string, error) {
		if request.GetUser().GetName() == operator.GetName() {
			return authorizer.DecisionAllow, "", nil
		}

		for _, binding := range ofType[*rbacv1.RoleBinding](objects) {
			for _, role := range ofType[*rbacv1.Role](objects) {
				bound := role.Namespace == binding.Namespace && role.Name == binding.RoleRef.Name
				if bound && hasSubject(binding, request.GetUser()) && allows(role, request) {
					return authorizer.DecisionAllow, "", nil
				}
			}
		}
		return authorizer.DecisionNoOpinion, "", nil
	}
}

func hasSubject(binding *rbacv1.RoleBinding, who user.Info) bool {
	return slices.ContainsFunc(binding.Subjects, func(s rbacv1.Subject) bool {
		if s.Kind == rbacv1.GroupKind {
			return slices.Contains(who.GetGroups(), s.Name)
		}
		return serviceaccount.MatchesUsername(s.Namespace, s.Name, who.GetName())
	})
}

func allows(role *rbacv1.Role, request authorizer.Attributes) bool {
	return role.Namespace == request.GetNamespace() && slices.ContainsFunc(role.Rules, func(rule rbacv1.PolicyRule) bool {
		return slices.Contains(rule.APIGroups, request.GetAPIGroup()) &&
			slices.Contains(rule.Resources, request.GetResource()) && slices.Contains(rule.Verbs, request.GetVerb())
	})
}
